package aggregate

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Function is an aggregate function that the program provides.
type Function struct {
	param, result value.Type
	define        func(*Call)
}

// A customState holds the accumulator of a [Function]: encoded after a restore, and as an object once it has changed.
type customState struct {
	encoded []byte
	live    interface{ appendTo([]byte) ([]byte, error) }
}

func (s *customState) AppendBinary(b []byte) ([]byte, error) {
	if s.live != nil {
		return s.live.appendTo(b)
	}
	return append(b, s.encoded...), nil
}

func (s *customState) UnmarshalBinary(b []byte) error {
	*s = customState{encoded: slices.Clone(b)}
	return nil
}

type liveState[A any] struct {
	coder *coder.Coder[A]
	acc   A
}

func (s *liveState[A]) appendTo(b []byte) ([]byte, error) { return s.coder.Append(b, &s.acc) }

// Custom returns the aggregate function of a combiner, given the conversions of its input and result.
func Custom[V, A, O any](combiner model.Combiner[V, A, O], param, result value.Type, in func(value.Value) V, out func(O) value.Value) (*Function, error) {
	accumulators, err := coder.For[A]()
	if err != nil {
		return nil, err
	}
	read := func(s *Slot) *liveState[A] {
		if live, ok := s.More.Custom.live.(*liveState[A]); ok {
			return live
		}
		live := &liveState[A]{accumulators, combiner.New()}
		if encoded := s.More.Custom.encoded; len(encoded) > 0 {
			if _, err := accumulators.Decode(encoded, &live.acc); err != nil {
				value.Fail("restoring the accumulator of an aggregate function: %v", err)
			}
		}
		return live
	}
	write := func(s *Slot) *liveState[A] {
		s.more()
		live := read(s)
		s.More.Custom = customState{live: live}
		return live
	}
	inverter, invertible := combiner.(model.Inverter[V, A])
	return &Function{param, result, func(c *Call) {
		c.name += " " + accumulators.Schema().String() // the stored bytes are not migrated
		c.invertible = invertible
		c.fold = func(s *Slot, v value.Value, times int64) {
			live := write(s)
			for range times {
				live.acc = combiner.Add(live.acc, in(v))
			}
			for range -times {
				live.acc = inverter.Subtract(live.acc, in(v))
			}
		}
		c.merge = func(s, from *Slot) { live := write(s); live.acc = combiner.Merge(live.acc, read(from).acc) }
		c.result = func(s *Slot) value.Value { return out(combiner.Result(read(s).acc)) }
	}}, nil
}
