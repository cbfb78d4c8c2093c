"""The search behind `creto-sim explore`: fault schedules that break a small network."""
