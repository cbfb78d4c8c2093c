# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: halting_flood_phase7.yaml
title: Six peers flood the leaders for 170 s (Phase 7 as documented)
question: >-
  Can six peers without stake stall the chain for as long as they flood the upcoming leaders with
  forged votes? Expected: yes. The stall lasts more than 20 times the maximum view timeout.
duration: 170 s
