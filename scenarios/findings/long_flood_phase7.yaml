# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: halting_flood_phase7.yaml
title: Six peers flood the leaders for 170 s, on Phase 7 as documented
question: >-
  Six peers without stake send forged votes to the upcoming leaders. Does the chain halt for as long
  as they do so? Expected: yes, for more than 20 times its longest view timer.
duration: 170 s
