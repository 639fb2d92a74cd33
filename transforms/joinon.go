package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
)

// On is an option of [Join], [LeftJoin], [FullJoin], [SemiJoin] and [AntiJoin]. Two values with the same key are then a
// pair only if match returns true, as with an ON clause in SQL.
//
//	transforms.On(func(id string, owed, paid int) bool { return paid >= owed })
//
// Unlike a [Filter] after the join, On makes an outer join report a value as unmatched if match rejects all its pairs.
// The function must be deterministic. A change calls it once for each value of the key in the other input.
func On[K comparable, A, B any](match func(k K, a A, b B) bool) model.Option {
	return model.Requesting(joinPredicate{reflect.ValueOf(match)})
}

// A joinPredicate is the request of [On].
type joinPredicate struct{ match reflect.Value }

// Refuse implements [model.Request].
func (joinPredicate) Refuse(*model.Pipeline) error {
	return errors.New("transforms.On applies only to Join, LeftJoin, FullJoin, SemiJoin and AntiJoin; use transforms.Filter instead")
}

// takeJoinPredicate stores the function of the On option, if there is one, in *match. It returns the other options. The
// salted argument reports whether the join's keys come from SpreadHotKeys.
//
//go:noinline
func takeJoinPredicate(match any, kind aggregation.JoinKind, salted bool, opts []model.Option) ([]model.Option, error) {
	on, opts := model.PartRequests[joinPredicate](opts)
	switch target := reflect.ValueOf(match).Elem(); {
	case salted && kind.NeedsWholeKeys(len(on) > 0):
		return opts, errors.New("SemiJoin, and an outer or anti join with transforms.On, need all values of a key together; remove transforms.SpreadHotKeys")
	case len(on) == 0:
	case len(on) > 1:
		return opts, errors.New("transforms.On is passed more than once; combine the conditions in one function")
	case on[0].match.IsNil():
		return opts, errors.New("the function of transforms.On is nil")
	case on[0].match.Type() != target.Type():
		return opts, fmt.Errorf("the function of transforms.On is a %v, but this join needs a %v", on[0].match.Type(), target.Type())
	default:
		target.Set(on[0].match)
	}
	return opts, nil
}
