package tables

import (
	"cmp"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A step changes a row of the left or right table, and lists the whole result afterwards.
type step struct {
	side   int
	change upsert
	want   []row
}

func put(side int, key, value int64, want ...row) step {
	return step{side, model.KVOf(key, &value), want}
}
func remove(side int, key int64, want ...row) step { return step{side, upsert{Key: key}, want} }
func kv(key, value int64) row                      { return model.KVOf(key, value) }

// Each case is a sequence of changes for which another system has given a wrong result.
func TestChangesThatOtherSystemsGotWrong(t *testing.T) {
	const left, right = 0, 1
	inner := func(a, b rows) rows {
		return transforms.JoinByForeignKey(a, b, func(_, v int64) int64 { return v }, func(_, _, b int64) int64 { return b })
	}
	outer := func(a, b rows) rows {
		return transforms.LeftJoin(a, b, func(k, _, b int64, found bool) row { return kv(k, orAbsent(b, found)) })
	}
	anti := func(a, b rows) rows { return transforms.AntiJoin(a, transforms.Map(b, regroup)) }
	topTwo := func(a, _ rows) rows {
		top := transforms.CombinePerKey(transforms.Map(a, regroup), transforms.Top(2, cmp.Compare[int64]))
		return transforms.Map(top, func(r model.KV[int64, []int64]) row { return kv(r.Value[0], r.Value[len(r.Value)-1]) })
	}

	for name, c := range map[string]struct {
		build func(a, b rows) rows
		steps []step
	}{
		"KAFKA-3705: the foreign key changes to an absent row": {inner, []step{
			put(right, 1, 10), put(left, 7, 1, kv(7, 10)), put(left, 7, 2), put(right, 1, 11), put(right, 2, 20, kv(7, 20)),
		}},
		"KAFKA-16394: the foreign key changes, and the row is deleted once": {byValue, []step{
			put(right, 1, 10), put(right, 2, 20), put(left, 7, 1, kv(7, 1010)), put(left, 7, 2, kv(7, 2020)), remove(left, 7), remove(left, 7),
		}},
		"KAFKA-16407: a row gets its first foreign key": {inner, []step{
			put(right, 1, 10), put(left, 7, 0), put(left, 7, 1, kv(7, 10)),
		}},
		"KAFKA-16434: a row loses its foreign key": {inner, []step{
			put(right, 1, 10), put(left, 7, 1, kv(7, 10)), put(left, 7, 0), remove(right, 1),
		}},
		"FLINK-40681: the inner row of an outer join is updated and deleted": {outer, []step{
			put(left, 1, 5, kv(1, absent)), put(right, 1, 10, kv(1, 10)), put(right, 1, 11, kv(1, 11)), remove(right, 1, kv(1, absent)),
		}},
		"FLINK-40681: the same for an anti join": {anti, []step{
			put(left, 1, 5, kv(1, 5)), put(right, 8, 1001), put(right, 8, 1002), remove(right, 8, kv(1, 5)),
		}},
		"FLINK-27418: a row leaves the top, and is then deleted": {topTwo, []step{
			put(left, 1, 1, kv(1, 1)), put(left, 2, 2, kv(2, 1)), put(left, 3, 3, kv(3, 2)), remove(left, 1, kv(3, 2)), remove(left, 3, kv(2, 2)),
		}},
		"FLINK-38579: an update no longer passes a filter": {
			func(a, _ rows) rows { return transforms.Filter(a, func(r row) bool { return r.Value < 2 }) },
			[]step{put(left, 1, 1, kv(1, 1)), put(left, 1, 2)},
		},
		"feldera 3365: an anti join has several matches": {anti, []step{
			put(left, 1, 5, kv(1, 5)), put(right, 8, 1001), put(right, 9, 1002), remove(right, 8), remove(right, 9, kv(1, 5)),
		}},
		"differential-dataflow 121: a left join has equal matches": {
			func(a, b rows) rows { return outer(a, transforms.Map(b, regroup)) },
			[]step{put(right, 8, 1003), put(right, 9, 1003), put(left, 1, 5, kv(1, 3), kv(1, 3)), remove(right, 8, kv(1, 3)), remove(right, 9, kv(1, absent))},
		},
		"differential-dataflow 346: an unknown row is deleted": {
			func(a, _ rows) rows { return transforms.Distinct(a) },
			[]step{remove(left, 1), remove(left, 1), put(left, 1, 2, kv(1, 2)), remove(left, 1)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			script := streamtest.NewScript(&p)
			inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
			var want [][]row
			for i, s := range c.steps {
				inputs[s.side].Add(model.Timestamp(i), s.change)
				want = append(want, s.want)
			}
			script.End()

			table := func(side int) rows { return transforms.UpsertTable(inputs[side].Collection(), time.Hour) }
			out := streamtest.Capture(c.build(table(left), table(right)))
			streamtest.Run(t, &p)
			wantAfterEachStep(t, out.Elements(), want)
		})
	}
}
