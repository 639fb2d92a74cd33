//go:build unix

package kafkacluster

import (
	"context"
	"encoding/binary"
	"flag"
	"math/rand/v2"
	"os"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

const largeProgram = "large"

// runLargeProgram is a program that stores a value for each key, and then performs the same number of updates on random keys.
func runLargeProgram(args []string) int {
	flags := flag.NewFlagSet(largeProgram, flag.ContinueOnError)
	keys := flags.Int64("keys", 0, "the number of keys")
	return millrace.Program{Flags: flags, Build: func(p *model.Pipeline) error {
		keyed := transforms.KeyBy(transforms.Read(p, source.Sequence{To: 2 * *keys}), func(n int64) uint64 {
			if n < *keys {
				return uint64(n)
			}
			return rand.NewPCG(uint64(n), 0).Uint64() % uint64(*keys)
		})
		kept := state.NewValue[[]byte]("kept")
		transforms.DoKeyed(keyed, []state.Cell{kept}, func(_ context.Context, e *transforms.Keyed[uint64, int64], _ transforms.Output[int]) error {
			value, random := kept.Get(e), rand.NewPCG(e.Key, 1)
			for len(value) < valueBytes {
				value = binary.BigEndian.AppendUint64(value, random.Uint64())
			}
			value[0]++
			kept.Set(e, value)
			return nil
		})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}
