"""The building blocks of scenarios: units, field markers, selections and the YAML reader."""
