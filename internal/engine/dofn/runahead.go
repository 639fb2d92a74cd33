package dofn

import "github.com/millrace/millrace/internal/engine"

// RunKeysAhead lets the keyed operator of op fire a key's later timers before the earlier ones of other keys, if memory is
// short. In strict order of time, it would load a large key again for each of its timers. It must have no side inputs.
func RunKeysAhead(op *engine.Op) { op.Owner.(*keyedOp).runsKeysAhead = true }
