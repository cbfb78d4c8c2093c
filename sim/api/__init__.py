"""The public Python API, which `sim` exports."""
