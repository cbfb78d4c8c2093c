// The built-in access policies. Everything that no policy permits is denied.
// The audit record of each decision names the `@id` of the policies that made it. `@control` names
// the practice that a policy implements (CMMC 2.0 level 2, numbered as in NIST SP 800-171).

@id("agents-use-gateways") @control("AC.L2-3.1.2")
permit (
    principal in Role::"agent",
    action in [Action::"send_message", Action::"submit_transaction", Action::"look_up",
               Action::"register_agent"],
    resource
);

@id("operators-run-validators-of-their-region") @control("AC.L2-3.1.1")
permit (
    principal in Role::"operator",
    action in [Action::"inspect", Action::"restart", Action::"rotate_key"],
    resource
) when { principal.region == "*" || principal.region == resource.region };

@id("pipeline-deploys") @control("AC.L2-3.1.5")
permit (
    principal in Role::"deployer",
    action in [Action::"deploy", Action::"roll_back"],
    resource
);

@id("security-officer-slashes") @control("AC.L2-3.1.5")
permit (
    principal in Role::"security_officer",
    action == Action::"slash",
    resource
);

@id("security-officer-grants-roles") @control("AC.L2-3.1.1")
permit (
    principal in Role::"security_officer",
    action in [Action::"grant_role", Action::"revoke_role"],
    resource
);

@id("auditor-reads") @control("AU.L2-3.3.9")
permit (
    principal in Role::"auditor",
    action in [Action::"read_audit", Action::"export_audit"],
    resource
);

@id("records-officer-sets-retention") @control("AU.L2-3.3.9")
permit (
    principal in Role::"records_officer",
    action == Action::"set_retention",
    resource
);

@id("data-officer-serves-subjects") @control("AC.L2-3.1.2")
permit (
    principal in Role::"data_officer",
    action in [Action::"erase", Action::"export_subject"],
    resource
);

@id("legal-holds") @control("AC.L2-3.1.2")
permit (
    principal in Role::"legal",
    action in [Action::"place_hold", Action::"lift_hold"],
    resource
);

@id("processors-stay-in-their-region") @control("AC.L2-3.1.3")
permit (
    principal in Role::"processor",
    action == Action::"process",
    resource
) when { principal.region == resource.region };

@id("officers-handle-incidents") @control("IR.L2-3.6.1")
permit (
    principal in Role::"security_officer",
    action in [Action::"contain", Action::"notify", Action::"close_incident"],
    resource
);

@id("data-officer-notifies") @control("IR.L2-3.6.2")
permit (
    principal in Role::"data_officer",
    action == Action::"notify",
    resource
);

@id("held-data-stays")
forbid (principal, action == Action::"erase", resource) when { resource.held };

@id("privileged-acts-need-a-second-factor") @control("IA.L2-3.5.3")
forbid (
    principal is Operator,
    action in [Action::"slash", Action::"rotate_key", Action::"deploy", Action::"roll_back",
               Action::"erase", Action::"grant_role", Action::"revoke_role",
               Action::"set_retention"],
    resource
) unless { context.mfa };

@id("two-persons") @control("AC.L2-3.1.4")
forbid (
    principal,
    action in [Action::"slash", Action::"deploy", Action::"grant_role"],
    resource
) unless { context.approver != "" && context.approver != context.actor };

@id("clearance-for-production") @control("AC.L2-3.1.3")
forbid (principal is Operator, action == Action::"deploy", resource)
unless { resource.stage != "production" || principal.clearance >= 2 };
