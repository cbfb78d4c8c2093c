"""Access control by sessions, roles and Cedar policies, with decisions written to the audit log.

The controller also locks out principals after failed log-ons, and caches routine decisions for a
bounded time. Policies are validated against their schema when they are loaded. Sources: NIST SP
800-171 rev. 2, section 3.1; the Cedar policy language (cedarpolicy.com).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from sim.extras import missing_library
from sim.settings.input_files import input_text
from sim.world.compliance.audit_logger import AuditLogger, Outcome
from sim.world.compliance.settings import Access

POLICIES = Path(__file__).parent / "policies"
CONFLICTS = (
    ("auditor", "operator"),
    ("auditor", "deployer"),
    ("auditor", "security_officer"),
    ("records_officer", "auditor"),
    ("records_officer", "operator"),
    ("data_officer", "legal"),
    ("security_officer", "deployer"),
)
"""Pairs of roles that one principal may not hold together (separation of duties). For example, an
operator may not audit, an auditor may not delete records, and a data officer may not lift holds."""


def read_policies(policies: str | None, schema: str | None) -> dict[str, str]:
    """Read policies and their schema; None means the built-in file. Raises ValueError."""
    return {
        "policies": input_text(policies or str(POLICIES / "access.cedar")),
        "schema": input_text(schema or str(POLICIES / "access.cedarschema")),
    }


class PolicyError(ValueError):
    """The policies or their schema are invalid. The message names the problem and the policy."""


class Decision(NamedTuple):
    """An access decision, with the ids of the deciding `policies`, if any matched."""

    allowed: bool
    policies: tuple[str, ...]
    decided_ns: int
    cached: bool


@dataclass(slots=True)
class Principal:
    """A person, service or class of agents that acts. `kind` is an entity type of the schema."""

    kind: str
    name: str
    attributes: Mapping[str, Any]
    roles: dict[str, int] = field(default_factory=dict)
    """When each role was granted."""
    used: dict[tuple[str, str], int] = field(default_factory=dict)
    """When each (role, action) was last used, for the least-privilege report."""
    failures: list[int] = field(default_factory=list)
    locked_until_ns: int = 0
    session_start_ns: int = -1
    last_act_ns: int = -1


class AccessController:
    """Decides who may do what, and logs every denial and privileged action in `audit`.

    `authorise` handles a logged-on principal's request, and `routine` handles frequent actions
    through the cache. Raises PolicyError if the policies do not parse or do not fit the schema.
    """

    def __init__(self, settings: Access, audit: AuditLogger) -> None:
        self.settings = settings
        self.audit = audit
        self._engine = Engine(**read_policies(settings.policies, settings.schema_file))
        self.principals: dict[str, Principal] = {}
        self._cache: dict[tuple[str, str, str], Decision] = {}
        self.stale_allows = 0
        """The number of actions allowed from the cache that the policies would have denied."""
        self._revoked_ns: dict[str, int] = {}

    # Principals, roles, sessions

    def enroll(self, kind: str, name: str, **attributes: Any) -> Principal:
        """Add a principal. Raises ValueError if its name is taken."""
        if name in self.principals:
            raise ValueError(f"principal {name!r} exists")
        principal = Principal(kind, name, attributes)
        self.principals[name] = principal
        return principal

    def grant(self, name: str, role: str, now_ns: int) -> str:
        """Grant a role and return "", or return why separation of duties forbids it.

        Whether the granter may do so is a separate decision: `authorise` with `grant_role`.
        """
        principal = self.principals[name]
        for one, other in CONFLICTS:
            if role in (one, other):
                held = other if role == one else one
                if held in principal.roles:
                    return f"{name} is {held}, which excludes {role}"
        principal.roles[role] = now_ns
        return ""

    def revoke(self, name: str, role: str, now_ns: int) -> None:
        """Revoke a role. The principal's cached decisions stay valid for up to `cache_ns`."""
        if self.principals[name].roles.pop(role, None) is not None:
            self._revoked_ns[name] = now_ns

    def suspend(self, name: str, now_ns: int) -> None:
        """Contain a principal by revoking all its roles and ending its session."""
        for role in list(self.principals[name].roles):
            self.revoke(name, role, now_ns)
        self.principals[name].session_start_ns = -1

    def log_on(self, name: str, *, proven: bool, now_ns: int) -> str:
        """Open a session and return "", or the reason for refusal. Repeated failures lock out."""
        settings = self.settings
        principal = self.principals.get(name)
        if principal is None:
            reason = "unknown"
        elif now_ns < principal.locked_until_ns:
            reason = "locked_out"
        elif not proven:
            reason = "not_proven"
            recent = [t for t in principal.failures if t > now_ns - settings.failure_window_ns]
            principal.failures = [*recent, now_ns]
            if len(principal.failures) >= settings.failures:
                principal.locked_until_ns = now_ns + settings.lock_out_ns
                principal.failures = []
        else:
            principal.failures = []
            principal.session_start_ns = principal.last_act_ns = now_ns
            reason = ""
        outcome = Outcome.FAILED if reason else Outcome.DONE
        self.audit.append(now_ns, name, "log_on", "session", outcome, detail=reason)
        return reason

    def revoked_ns(self, name: str) -> int:
        """Return when a role of a principal was last revoked, or -1 if none ever was."""
        return self._revoked_ns.get(name, -1)

    def session_error(self, name: str, now_ns: int) -> str:
        """Return why a principal has no valid session, or "" if it has one."""
        principal = self.principals.get(name)
        return "unknown" if principal is None else self._why_session_invalid(principal, now_ns)

    def _why_session_invalid(self, principal: Principal, now_ns: int) -> str:
        """Return `no_session`, `session_expired` or `session_idle`, or "" for a valid session."""
        if principal.session_start_ns < 0:
            return "no_session"
        if now_ns - principal.session_start_ns > self.settings.session_ns:
            return "session_expired"
        if now_ns - principal.last_act_ns > self.settings.idle_ns:
            return "session_idle"
        return ""

    # Decisions

    def authorise(
        self,
        name: str,
        action: str,
        resource: tuple[str, str],
        now_ns: int,
        *,
        attributes: Mapping[str, Any] | None = None,
        mfa: bool = False,
        approver: str = "",
    ) -> Decision:
        """Decide and log the request of a logged-on principal, before the action is carried out.

        `approver` is a second person who agreed, and counts only while logged on. Raises
        LogUnwritable if the log fails closed and cannot be written; the action must then not be
        carried out.
        """
        principal = self.principals.get(name)
        lapsed = self.session_error(name, now_ns)
        target = f"{resource[0]}/{resource[1]}"
        if principal is None or lapsed:
            self.audit.append(now_ns, name, action, target, Outcome.DENIED, detail=lapsed)
            return Decision(False, (), now_ns, False)
        second = self.principals.get(approver)
        if second is None or self._why_session_invalid(second, now_ns):
            approver = ""
        context = {"mfa": mfa, "approver": approver, "actor": name}
        decided = self._engine.ask(principal, action, resource, attributes or {}, context)
        found = Decision(*decided, now_ns, False)
        outcome = Outcome.ALLOWED if found.allowed else Outcome.DENIED
        deciding = ",".join(found.policies)
        self.audit.append(now_ns, name, action, target, outcome, policy=deciding, detail=approver)
        if found.allowed:
            principal.last_act_ns = now_ns
            self._record_role_use(principal, action, now_ns)
        return found

    def routine(
        self,
        name: str,
        action: str,
        gateway: tuple[str, str],
        now_ns: int,
        *,
        count: int = 1,
        acted_ns: int | None = None,
    ) -> bool:
        """Decide `count` identical actions of a class of agents or a service, using the cache.

        `acted_ns` selects the second in which they are counted, if that is not the current one.
        Allowed actions are aggregated in the log, and each denied call gets its own record. A
        revoked right can be used for at most `cache_ns` after its revocation; `stale_allows` counts
        such uses.
        """
        key = (name, action, gateway[1])
        known = self._cache.get(key)
        if known is not None and now_ns - known.decided_ns < self.settings.cache_ns:
            revoked = self._revoked_ns.get(name, -1) >= known.decided_ns
            if revoked and known.allowed and not self._ask_policies(name, action, gateway).allowed:
                self.stale_allows += count
        else:
            known = self._ask_policies(name, action, gateway)._replace(decided_ns=now_ns)
            self._cache[key] = known
        deciding = ",".join(known.policies)
        if known.allowed:
            when_ns = now_ns if acted_ns is None else acted_ns
            self.audit.tally(when_ns, name, action, deciding, count=count)
        else:
            target = f"{gateway[0]}/{gateway[1]}"
            denied = Outcome.DENIED
            self.audit.append(now_ns, name, action, target, denied, count=count, policy=deciding)
        return known.allowed

    def _ask_policies(self, name: str, action: str, gateway: tuple[str, str]) -> Decision:
        """Evaluate the policies, uncached, for a principal's action on a (region, name) gateway."""
        resource = ("Gateway", gateway[1])
        allowed, policies = self._engine.ask(
            self.principals[name], action, resource, {"region": gateway[0]}, None
        )
        return Decision(allowed, policies, 0, True)

    # Least privilege

    def _record_role_use(self, principal: Principal, action: str, now_ns: int) -> None:
        """Record `now_ns` as the last use of each role of the principal that permits `action`."""
        for role in self._engine.roles_for(action):
            if role in principal.roles:
                principal.used[role, action] = now_ns

    def unused(self) -> list[tuple[str, str, str]]:
        """Return the granted but unused permissions, as sorted (principal, role, action).

        The action "*" means that no action of the role was used, so the role could be removed.
        """
        found: list[tuple[str, str, str]] = []
        for name in sorted(self.principals):
            principal = self.principals[name]
            for role in sorted(principal.roles):
                actions = self._engine.actions_of(role)
                idle = [a for a in actions if (role, a) not in principal.used]
                if idle and len(idle) == len(actions):
                    idle = ["*"]
                found.extend((name, role, action) for action in idle)
        return found


class Engine:
    """The Cedar policy engine, with policies and schema parsed once. Only this uses `cedarpy`."""

    def __init__(self, policies: str, schema: str) -> None:
        try:
            import cedarpy
        except ModuleNotFoundError as error:
            raise missing_library("access control", "cedarpy") from error
        self._cedar = cedarpy
        self._sources = policies, schema
        try:
            self._schema = cedarpy.Schema.from_str(schema)
        except ValueError as error:
            raise PolicyError(f"schema: {error}") from error
        try:
            self._policies = cedarpy.PolicySet.from_str(policies)
            parsed = json.loads(cedarpy.policies_to_json_str(policies))["staticPolicies"]
        except ValueError as error:
            raise PolicyError(f"policies: {error}") from error
        self._ids = {
            place: policy.get("annotations", {}).get("id", place)
            for place, policy in parsed.items()
        }
        checked = cedarpy.validate_policies(policies, schema)
        if not checked.validation_passed:
            errors = "; ".join(self._insert_policy_names(str(error)) for error in checked.errors)
            raise PolicyError(f"policies do not fit the schema: {errors}")
        self._permits = [
            (_role_of(policy), _actions_of(policy))
            for policy in parsed.values()
            if policy["effect"] == "permit"
        ]

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the source texts, because Cedar's parsed objects cannot be pickled."""
        return Engine, self._sources

    def _insert_policy_names(self, text: str) -> str:
        """Replace Cedar's positional policy ids in a message with the policies' names."""
        for place, name in self._ids.items():
            text = text.replace(f"[{place}]", f"[{name}]").replace(f"`{place}`", f"`{name}`")
        return text

    def ask(
        self,
        principal: Principal,
        action: str,
        resource: tuple[str, str],
        attributes: Mapping[str, Any],
        context: Mapping[str, Any] | None,
    ) -> tuple[bool, tuple[str, ...]]:
        """Return whether a request is allowed, and the ids of the policies that decided."""
        kind, identity = resource
        entities: list[dict[str, Any]] = [
            {
                "uid": {"type": principal.kind, "id": principal.name},
                "attrs": dict(principal.attributes),
                "parents": [{"type": "Role", "id": role} for role in principal.roles],
            },
            {"uid": {"type": kind, "id": identity}, "attrs": dict(attributes), "parents": []},
        ]
        request = {
            "principal": {"type": principal.kind, "id": principal.name},
            "action": {"type": "Action", "id": action},
            "resource": {"type": kind, "id": identity},
            "context": {} if context is None else dict(context),
        }
        answer = self._cedar.is_authorized(request, self._policies, entities, self._schema)
        if answer.diagnostics.errors:
            raise PolicyError(f"{action} on {kind}: {'; '.join(answer.diagnostics.errors)}")
        reasons = sorted(self._ids[place] for place in answer.diagnostics.reasons)
        return answer.allowed, tuple(reasons)

    def actions_of(self, role: str) -> list[str]:
        """Return the actions that some policy permits to a role, sorted."""
        return sorted({a for held, actions in self._permits if held == role for a in actions})

    def roles_for(self, action: str) -> list[str]:
        """Return the roles to which some policy permits an action, sorted."""
        return sorted({role for role, actions in self._permits if action in actions})


def _role_of(policy: dict[str, Any]) -> str:
    entity = policy["principal"].get("entity") or policy["principal"].get("in", {}).get("entity")
    return str(entity["id"]) if entity else ""


def _actions_of(policy: dict[str, Any]) -> list[str]:
    """Return the action ids in the scope of a Cedar policy, given in its JSON form."""
    scope = policy["action"]
    entities = scope.get("entities") or [scope["entity"]]
    return [str(entity["id"]) for entity in entities]
