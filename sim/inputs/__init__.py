"""The keys that name a data file, and the extracts that results keep. No file is parsed here."""
