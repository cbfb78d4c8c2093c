"""Write, lock, sign, read and compare the folders of runs."""
