package cli

import (
	"cmp"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/heapgoal"
	"github.com/millrace/millrace/runners/direct"
)

// heapBesidesState is the allowance for batches, connections and the program's own data.
const heapBesidesState = 96 << 20

// limitGarbage keeps the heap of a job with a state directory near its budget. Only a program that owns its process may
// call it.
func (o Options) limitGarbage() (stop func()) {
	if *o.StateDir == "" {
		return func() {}
	}
	budget := cmp.Or(*o.StateMemory, direct.DefaultMemory)
	return heapgoal.Keep(func() int64 { return budget + heapBesidesState - checkpoint.MappedBytes() })
}
