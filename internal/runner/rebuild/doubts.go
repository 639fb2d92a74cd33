package rebuild

import (
	"bytes"
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file gathers the evidence for [upgrade.Doubt], before an upgrade acts on a difference.

// examineSuspects classifies u again if there are doubts about the inputs that it would act on. The replay may be nil.
func examineSuspects(from Source, u *compat.Upgrade, replay *compat.Replay) error {
	suspects := u.Suspects
	doubts, err := examineFunctions(from, suspects, replay)
	if IsUserError(err) { // the failure may be transient
		doubts, err = examineFunctions(from, suspects, replay)
	}
	if IsUserError(err) && u.Decision.IsUnchanged {
		// The function has just accepted the same row. An unchanged program must start nevertheless.
		doubts = map[*describe.Input]upgrade.Doubt{}
		for _, in := range suspects {
			doubts[in] = upgrade.Doubt{Varies: true}
		}
	} else if err != nil {
		return err
	}

	for _, in := range suspects {
		exact, err := hasExactLedgers(from, in, u.Work(in).Saved)
		if err != nil {
			return err
		}
		otherKeys, err := hasOtherKeys(from, in, u.Work(in).Saved)
		if err != nil {
			return err
		}
		if !exact || otherKeys {
			doubt := doubts[in]
			doubt.InexactLedger = !exact
			doubt.OtherKeys = otherKeys
			doubts[in] = doubt
		}
	}

	if len(doubts) > 0 {
		u.Reconsider(doubts)
	}
	return nil
}

// examineFunctions finds the suspects whose functions do not compute the same for a row and for its retraction.
func examineFunctions(from Source, suspects []*describe.Input, replay *compat.Replay) (map[*describe.Input]upgrade.Doubt, error) {
	doubts := map[*describe.Input]upgrade.Doubt{}
	if replay == nil {
		return doubts, nil
	}
	replayed := slices.DeleteFunc(slices.Clone(suspects), func(in *describe.Input) bool {
		return !slices.ContainsFunc(in.Taps, func(tap *engine.Tap) bool {
			_, ok := replay.Digests[tap]
			return ok
		})
	})

	unmatched, err := findDifferences(from, replayed, replay, allRetractions)
	if err != nil {
		return nil, err
	}

	// A second replay of the rows distinguishes a function that reads the clock from one that reads the pane.
	varying, err := findDifferences(from, unmatched, replay, allRows)
	for _, in := range unmatched {
		varies := slices.Contains(varying, in)
		doubts[in] = upgrade.Doubt{Varies: varies, ReadsRetractions: !varies}
	}
	return doubts, err
}

// findDifferences replays the tables of some inputs again, and returns the inputs that receive other rows than in the
// first replay.
func findDifferences(from Source, inputs []*describe.Input, first *compat.Replay, scope replayScope) ([]*describe.Input, error) {
	var tables []*model.Node
	for _, in := range inputs {
		for _, c := range in.Origins {
			if _, ok := first.Tables[c.Producer]; ok {
				tables = append(tables, c.Producer)
			}
		}
	}
	if tables == nil {
		return nil, nil
	}
	slices.SortFunc(tables, func(a, b *model.Node) int { return a.ID - b.ID })

	again, err := replayDigests(from, inputs, slices.Compact(tables), scope)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(inputs), func(in *describe.Input) bool {
		return !slices.ContainsFunc(in.TapsAndChecks(), func(tap *engine.Tap) bool {
			sum := again.Digests[tap].Sum
			if scope.retracts {
				sum = -sum
			}
			return sum != first.Digests[tap].Sum
		})
	}), nil
}

// hasExactLedgers reports whether every retraction that an input has received was equal to its row.
func hasExactLedgers(from Source, in *describe.Input, saved *upgrade.TableInput) (bool, error) {
	if saved == nil || !in.Mirror {
		return true, nil
	}
	for i, record := range saved.Taps {
		if record.Ledger == 0 {
			continue
		}
		contents, err := ledger(record.Ledger).summarize(from, record)
		if err != nil {
			return false, err
		}

		// A digest counts every row and retraction, whereas a ledger follows its destination.
		if contents.sum != record.Sum {
			return false, nil
		}

		// The ledger of an earlier release kept a replaced row if a function had dropped its retraction.
		if contents.repeatsKeys && i < len(in.Taps) && in.Taps[i].Destination == engine.UniqueKeys && in.ReceivesRetractions() {
			return false, nil
		}
	}
	return true, nil
}

// hasOtherKeys reports whether a sink with keys now gives a row in its ledger another key. SQL is exempt: its rows have
// one type for all columns, and its sinks declare their keys.
func hasOtherKeys(from Source, in *describe.Input, saved *upgrade.TableInput) (bool, error) {
	if saved == nil || len(in.Taps) != 1 || plan.OperatorOf(in.Node) != nil {
		return false, nil
	}
	tap := in.Taps[0]
	l := ledger(saved.Taps[0].Ledger)
	migration, err := compat.RowMigration(tap, saved.Taps[0].Schema)
	if err != nil || l == 0 { // the decision reports the error
		return false, nil
	}

	// A sink of upserts may have another key function. A mirror declares its key columns, but a migration can lose their values.
	takesUpserts := tap.Edge == in.Consumer && tap.Destination == engine.UniqueKeys
	migratesOwnKey := migration != nil && tap.UnhashedKeys && saved.Taps[0].UnhashedKeys
	if !takesUpserts && !migratesOwnKey {
		return false, nil
	}
	decode := tap.Coder.Decode
	if migration != nil {
		decode = migration.Decode
	}

	errOtherKey := errors.New("the key differs")
	err = l.scan(from, func(row checkpoint.LedgerRow) error {
		if keepsKey(tap, row.Record, decode) {
			return nil
		}
		return errOtherKey
	})
	if errors.Is(err, errOtherKey) {
		return true, nil
	}
	return false, err
}

// scan is like [checkpoint.Store.ReadLedger], for state that may not be open in a store.
func (l ledger) scan(from Source, visit func(checkpoint.LedgerRow) error) (err error) {
	entries, failed := from.State.Scan(l.prefix(), (l + 1).prefix())
	for key, value := range entries {
		err = checkpoint.VisitLedgerEntry(key, value, visit)
		if err != nil {
			break
		}
	}
	return errors.Join(err, failed())
}

// keepsKey reports whether a tap gives the row of a record the key in that record. A failure counts as another key.
func keepsKey(tap *engine.Tap, record []byte, decode func(src []byte, row any) ([]byte, error)) bool {
	key, encoded := engine.SplitRecord(record)
	row := reflect.New(tap.Coder.Type()).Interface()
	if _, err := decode(encoded, row); err != nil {
		return false
	}
	var now []byte
	err := engine.CallWithRecover(func() (err error) {
		now, err = tap.AppendRecord(nil, row)
		return err
	})
	return err == nil && bytes.Equal(key, keyOf(now))
}

// A ledgerSummary describes the rows of a ledger.
type ledgerSummary struct {
	sum         uint64 // as in engine.Digest
	repeatsKeys bool   // some key has several rows
}

func (l ledger) summarize(from Source, saved upgrade.SavedTap) (s ledgerSummary, err error) {
	var hasher engine.RecordHasher
	var lastKey []byte
	err = l.scan(from, func(row checkpoint.LedgerRow) error {
		if saved.IsAbridged {
			s.sum += uint64(row.Copies) * engine.HashOfAbridged(row.Record)
		} else {
			s.sum += uint64(row.Copies) * hasher.Hash(row.Record, saved.UnhashedKeys)
		}
		s.repeatsKeys = s.repeatsKeys || row.Copies > 1 || bytes.Equal(keyPrefix(row.Record), lastKey)
		lastKey = append(lastKey[:0], keyPrefix(row.Record)...)
		return nil
	})
	return s, err
}
