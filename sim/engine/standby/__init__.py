"""Replicate the validators to standby sites, and fail lost regions over to them."""
