apiVersion: v1
kind: ConfigMap
metadata: {name: settings, labels: {app: validator}}
data:
  peers: {{ include "creto.peers" . }}
binaryData: {{ include "creto.files" . }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: validator, labels: {app: validator}}
automountServiceAccountToken: false
---
# Gives each pod the DNS name validator-N.validators.
apiVersion: v1
kind: Service
metadata:
  name: validators
  labels: {app: validator}
  annotations: {{ toJson .Values.serviceAnnotations }}
spec:
  clusterIP: None
  # A validator becomes ready only after it has found its peers.
  publishNotReadyAddresses: true
  selector: {app: validator}
  ports:
    - name: validators
      port: {{ toJson .Values.network.port }}
    - name: metrics
      port: {{ toJson .Values.network.metricsPort }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: validator, labels: {app: validator}}
spec:
  serviceName: validators
  replicas: {{ include "creto.replicas" . }}
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: validator}}
  template:
    metadata:
      labels: {app: validator}
      annotations:
        checksum/settings: {{ include "creto.checksum" . }}
    spec:
      serviceAccountName: validator
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: {{ toJson .Values.whenUnevenlySpread }}
          labelSelector: {matchLabels: {app: validator}}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: validator}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: validator
          image: {{ toJson .Values.image }}
          imagePullPolicy: {{ toJson .Values.imagePullPolicy }}
          args:
            - live
            - /etc/validator/scenario.yaml
            - --validator=$(POD_NAME).validators
            - --peers=/etc/validator/peers
            - --listen=$(POD_IP)
            - --data=/var/lib/validator/data
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - name: validators
              containerPort: {{ toJson .Values.network.port }}
            - name: metrics
              containerPort: {{ toJson .Values.network.metricsPort }}
          resources: {{ toJson .Values.resources }}
          # A validator answers once it has restored its state, for which it gets ten minutes.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 5
            periodSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: {{ include "creto.mounts" . }}
      volumes:
        - name: settings
          configMap:
            name: settings
            items: {{ include "creto.paths" . }}
        - {name: temporary, emptyDir: {}}
  volumeClaimTemplates: {{ include "creto.claims" . }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: validator, labels: {app: validator}}
spec:
  maxUnavailable: {{ toJson .Values.maxUnavailable }}
  selector: {matchLabels: {app: validator}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: validator, labels: {app: validator}}
spec:
  podSelector: {matchLabels: {app: validator}}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: {{ toJson .Values.allow.peersFrom }}
      ports:
        - protocol: TCP
          port: {{ toJson .Values.network.port }}
    - from: {{ toJson .Values.allow.metricsFrom }}
      ports:
        - protocol: TCP
          port: {{ toJson .Values.network.metricsPort }}
  egress:
    - to: {{ toJson .Values.allow.peersTo }}
      ports:
        - protocol: TCP
          port: {{ toJson .Values.network.port }}
    - ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
