package main

import (
	"math/rand/v2"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// buildTable aggregates or joins a table that changes. The answer has only the final rows, because the intermediate ones
// depend on scheduling.
func (s *spec) buildTable(p *model.Pipeline, result *answer) {
	groupOf := func(_ key, v int64) key { return keyOf(v % s.groups) }
	byGroup := func(c rows) rows {
		return transforms.Map(c, func(r row) row { return row{Key: groupOf(r.Key, r.Value), Value: r.Value} })
	}
	pair := func(_ key, a, b int64) row { return row{Key: keyOf(a), Value: b} }

	facts := s.table(p, "facts", s.rows)
	var out rows
	switch s.operator {
	case "join-by-key":
		out = transforms.Join(facts, s.table(p, "others", s.rows), pair)
	case "join-by-group":
		out = transforms.Join(byGroup(facts), s.table(p, "groups", s.groups), pair)
	case "join-by-foreign-key":
		out = transforms.JoinByForeignKey(facts, s.table(p, "groups", s.groups), groupOf, func(_ key, a, b int64) int64 { return a - b })
	default:
		out = aggregate(byGroup(facts), s.operator)
	}

	transforms.ForEach(transforms.Changes(out), func(c transforms.Change[row]) {
		if c.Kind != transforms.Insert {
			result.add(-1, c.Old.Key, c.Old.Value)
		}
		if c.Kind != transforms.Delete {
			result.add(1, c.New.Key, c.New.Value)
		}
	})
}

// table inserts a number of rows, and then makes half as many updates. A value modulo the number of groups is its group.
func (s *spec) table(p *model.Pipeline, name string, size int64) rows {
	at := func(n int64) model.Timestamp { return model.Timestamp(n) }
	numbers := source.WithEventTime(source.Sequence{To: size + size/2}, at, source.Monotonic())
	upserts := transforms.Map(transforms.Read(p, numbers, model.Name(name+"/numbers")), func(n int64) row {
		random := rand.New(rand.NewPCG(s.seed+uint64(name[0]), uint64(n)))
		if n >= size {
			n = random.Int64N(size)
		}
		return row{Key: keyOf(n), Value: random.Int64N(1e9)*s.groups + s.group(random)}
	})
	return transforms.Table(upserts, model.Name(name))
}
