"""The released name of the program that remakes the notebook on the price of a halt."""
