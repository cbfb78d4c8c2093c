"""The released name of `python -m sim.docs.notebook_data halt_repairs 04_price_of_a_halt`."""

from sim.docs.notebook_data import main

if __name__ == "__main__":
    main(["halt_repairs", "04_price_of_a_halt"])
