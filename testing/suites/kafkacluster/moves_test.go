//go:build unix

package kafkacluster

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

const (
	heavyProgram                 = "heavy"
	moveGroups, heavyKeyGroup    = 4, 3
	valueBytes                   = 1000
	probeMessage, settledMessage = "TEST: probe", "TEST: settled"
	pausedMessage                = "TEST: sources pause"
	reportEvery                  = 200 * time.Millisecond
	probe, probeEvery            = "?", 20 * time.Millisecond
)

// runHeavyProgram is a program that stores a large value for the key of each empty record. Other records leave the state
// unchanged. For a probe record, it logs the arrival time and the key group.
func runHeavyProgram(args []string) int {
	flags := flag.NewFlagSet(heavyProgram, flag.ContinueOnError)
	input := flags.String("input", "", "the topic of the keys")
	progress := func(r runners.Report) {
		if r.Member != nil && r.Member.Paused {
			fmt.Println(pausedMessage, time.Now().UnixNano())
		}
		if m := r.Member; m != nil && len(m.KeyGroups) == moveGroups/2 && !slices.ContainsFunc(m.KeyGroups, func(g runners.KeyGroupReport) bool { return g.Restoring }) &&
			!slices.ContainsFunc(m.Standbys, func(s runners.StandbyReport) bool { return !s.Current || s.Behind > 100 }) {
			fmt.Println(settledMessage, time.Now().UnixNano())
		}
	}
	return millrace.Program{Flags: flags, Options: millrace.Options{Progress: progress, ProgressEvery: reportEvery}, Build: func(p *model.Pipeline) error {
		records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: brokers()}, Topics: []string{*input}, Start: kafkaio.Earliest()})
		keyed := transforms.Map(records, func(r kafkaio.Record) model.KV[uint64, string] {
			return model.KVOf(binary.BigEndian.Uint64(r.Key), string(r.Value))
		})
		kept := state.NewValue[[]byte]("kept")
		transforms.DoKeyed(keyed, []state.Cell{kept}, func(_ context.Context, e *transforms.Keyed[uint64, string], _ transforms.Output[int]) error {
			if e.Value == probe {
				fmt.Println(probeMessage, time.Now().UnixNano(), groupOf(e.Key))
			}
			if e.Value != "" {
				return nil
			}
			value, random := make([]byte, 0, valueBytes), rand.NewPCG(e.Key, 0) // incompressible data
			for len(value) < valueBytes {
				value = binary.BigEndian.AppendUint64(value, random.Uint64())
			}
			kept.Set(e, value)
			return nil
		})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}

var keyHash, _ = coder.HashOf[uint64]()

func groupOf(key uint64) int { return backend.KeyGroup(keyHash(&key), moveGroups) }

func await(b *testing.B, members []*process, holds func() bool) {
	for began := time.Now(); !holds(); time.Sleep(200 * time.Millisecond) {
		for _, p := range members {
			if p.mustRun(b); time.Since(began) > 3*progressTimeout {
				p.fatal(b, "the workers make no progress")
			}
		}
	}
}
