// Package digests detects changed functions downstream of tables, on runners with one task per key group. A key group keeps a
// digest of the rows that each of its tables has sent to each consumer. Another program replays the table through its own
// functions, and compares the digests.
//
// Invariant: the program that has saved the digests never compares them, so it starts even if its functions read the
// clock.
package digests

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// A Record has the digests of one key group of a table. Its JSON encoding is a stored format.
type Record struct {
	// Program is the program that has last run the table.
	Program string `json:"program"`
	// Readers omits the consumers whose rows are unknown.
	Readers []ReaderDigest `json:"readers,omitempty"`
}

// A ReaderDigest identifies the rows that an input has received from one key group of a table, less their retractions.
type ReaderDigest struct {
	Name   string `json:"name"`
	Port   int    `json:"port,omitempty"`
	Schema uint32 `json:"schema"`
	Sum    uint64 `json:"sum,string"`
	// KeySum is like Sum for the keys of the rows. Only the input of a sink has it, and earlier releases discard it.
	KeySum *uint64 `json:"keySum,string,omitempty"`
}

// of returns the digest of a reader, or nil.
func (d *Record) of(r Reader) *ReaderDigest {
	i := slices.IndexFunc(d.Readers, func(x ReaderDigest) bool { return x.Name == r.Node.Name && x.Port == r.Port })
	if i < 0 {
		return nil
	}
	return &d.Readers[i]
}

// ProgramOf returns the value of [Record.Program], given the identity of the executable and its arguments.
func ProgramOf(p *model.Pipeline, identity string) string {
	// The graph and its SQL may come from a file, which the identity does not cover.
	graph := fnv.New32a()
	for _, n := range p.Nodes() {
		fmt.Fprintf(graph, "%q %q", n.Name, plan.LogicOf(n))
	}
	return fmt.Sprintf("%s-%08x", identity, graph.Sum32())
}

// Replace replaces the digests of another program with the results of a replay of saved, and returns the differences. The
// caller then sets d.Program.
func (d *Record) Replace(ctx context.Context, t *Table, saved *blocks.SavedTask, replayTable func() (blocks.Replay, error)) (findings []upgrade.Finding, err error) {
	table := t.Stage.Head
	previous := *d
	d.Readers = nil
	report := func(r Reader, reason upgrade.Reason) {
		findings = append(findings, upgrade.Finding{Consumer: r.Node.Name, Reason: reason, Origin: table.Name})
	}

	if saved.HasReleasedRows() {
		for _, r := range t.Readers {
			report(r, upgrade.ReleasedRows)
		}
		return findings, nil
	}

	replay, err := replayTable()
	if errors.As(err, new(*model.UserError)) && ctx.Err() == nil {
		// The failure proves a change only if the previous program is known to have processed the row.
		for _, r := range t.Readers {
			findings = append(findings, upgrade.Finding{
				Consumer: r.Node.Name, Reason: upgrade.FailsOnStoredRow, Origin: table.Name, Failure: err.Error(), WasProcessed: previous.of(r) != nil,
			})
		}
		return findings, nil
	}
	if err != nil {
		return nil, err
	}
	if replay.Outdated && t.IsDerived && previous.Program != "" {
		findings = append(findings, upgrade.Finding{Consumer: table.Name, Reason: upgrade.OtherResults})
	}

	var repeated *blocks.Replay
	for _, r := range t.Readers {
		now := ReaderDigest{Name: r.Node.Name, Port: r.Port, Schema: r.Schema, Sum: sumOf(r.Taps, replay.Digests)}
		if r.KeyTaps != nil {
			now.KeySum = new(sumOf(r.KeyTaps, replay.Digests))
		}
		d.Readers = append(d.Readers, now)
		before := previous.of(r)
		switch {
		case before == nil && replay.Rows == 0, before != nil && before.Sum == now.Sum:
			continue
		case before == nil:
			report(r, upgrade.NoRecordOfOrigin)
			continue
		case before.Schema != now.Schema:
			report(r, upgrade.OtherRowType)
			continue
		}

		// A function that is not deterministic differs from itself, which proves no change.
		if repeated == nil {
			again, err := replayTable()
			if err != nil {
				return nil, err
			}
			repeated = &again
		}
		if sumOf(r.Taps, repeated.Digests) != now.Sum {
			report(r, upgrade.VaryingRows)
		} else {
			report(r, differenceOf(*before, now))
		}
	}
	return findings, nil
}

// differenceOf returns what has changed between two digests with different sums.
func differenceOf(before, now ReaderDigest) upgrade.Reason {
	switch {
	case now.KeySum == nil:
		return upgrade.OtherRowsOf
	case before.KeySum == nil:
		return upgrade.OtherRowsWithUnknownKeys
	case *before.KeySum == *now.KeySum:
		return upgrade.OtherValuesOf
	}
	return upgrade.OtherRowsOf
}

func sumOf(taps []*engine.Tap, digests map[*engine.Tap]engine.Digest) (sum uint64) {
	for _, tap := range taps {
		sum += digests[tap].Sum
	}
	return sum
}

// Add adds the rows that a bundle of the table has emitted.
func (d *Record) Add(t *Table, changes []engine.TapChange) {
	for _, r := range t.Readers {
		digest := d.of(r)
		for _, change := range changes {
			switch {
			case digest == nil:
			case slices.Contains(r.Taps, change.Tap):
				digest.Sum += change.Digest.Sum
			case digest.KeySum != nil && slices.Contains(r.KeyTaps, change.Tap):
				*digest.KeySum += change.Digest.Sum
			}
		}
	}
}
