"""Recognises the files in which chains export their validators."""
