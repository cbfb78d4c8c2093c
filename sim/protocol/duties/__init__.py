"""The duties of a validator of the main protocol, one module for each thing that it can wait for.

- `voting`: a proposal, its parent and its transactions.
- `leading`: the votes of a quorum, and the right to propose.
- `backup`: a certificate that the next leader should have shown, under leader reputation.
- `timeouts`: the end of a view that has failed.
- `certificates`: what follows from a quorum certificate.
- `epochs`: the proof that an epoch has ended.
- `claims` and `fetching`: which peers are asked for a missing certificate or block.
- `catching_up`: the answers to such requests, and snapshots.
- `pools`: a place in a block for evidence, late votes and stake operations.

Each duty keeps its own state, and is given the `Validator` to reach the others.
`sim/docs/model/liveness.md` argues why every wait ends.
"""
