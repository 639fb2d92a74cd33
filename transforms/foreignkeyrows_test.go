package transforms

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/foreignkey"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A slowJoin is a foreign-key join whose messages the test delivers one at a time. Order is preserved only between
// messages with the same sender and receiver. The left table contains at most the row "k", and the right table at most
// "x" and "y".
type slowJoin struct {
	t        testing.TB
	sent     map[string][]func() // by sender and receiver
	routes   []string            // the keys of sent
	left     engine.Emit[Change[model.KV[string, foreignkey.Reference[string, int]]]]
	right    engine.Emit[Change[model.KV[string, int]]]
	said     []string
	toldGone bool // the result was temporarily missing after it first appeared
	empty    func() bool
}

type (
	slowReferral = foreignkey.Referral[string, int]
	slowNews     = foreignkey.LeftNews[string, int, int]
)

func newSlowJoin(t testing.TB) *slowJoin {
	j := &slowJoin{t: t, sent: map[string][]func(){}}
	encodeRow, _ := coderForType(reflect.TypeFor[foreignkey.Reference[string, int]](), "row")
	encodeInt, _ := coderForType(reflect.TypeFor[int](), "number")
	encodeText, _ := coderForType(reflect.TypeFor[string](), "text")

	lefts := foreignkey.LeftOperator[string, string, int, int, string]{
		RowComparer:    stateful.NewComparer(encodeRow),
		ResultComparer: stateful.NewComparer(encodeText),
		Join: func(to []string, _ string, a int, bs []int) []string {
			for _, b := range bs {
				to = append(to, fmt.Sprint(a, " with ", b))
			}
			return to
		},
		Row: state.NewValue[foreignkey.Referrer[string, int, int, string]]("row"),
	}
	ofLeft := state.NewLocal(lefts.Row)
	toLeft := lefts.Callbacks(dofn.StandaloneKeyedOp(), [][]any{{engine.Emit[model.KV[string, string]](j.say)}}, ofLeft)
	toLeft.Packed.New(0)
	takeLeft := func(from string) engine.Emit[model.KV[string, slowNews]] {
		return func(m *model.Meta, kv *model.KV[string, slowNews]) {
			send(j, from+" to k", kv.Key, kv.Value, func(k string, v slowNews) error {
				some := len(j.said) > 0
				err := toLeft.Process(&model.Meta{}, &engine.KeyedElement[string, slowNews]{Key: k, Value: v})
				j.toldGone = j.toldGone || some && len(j.said) == 0
				return err
			})
		}
	}

	toRight := map[string]func(string, slowReferral) error{}
	empty := []func() bool{func() bool { return toLeft.Packed.Expiry(0) == model.MinTimestamp }}
	for _, key := range []string{"x", "y"} {
		rights := foreignkey.RightOperator[string, string, int]{
			Comparer:         stateful.NewComparer(encodeInt),
			Rows:             state.NewValue[[]int]("rows"),
			SubscriberCounts: state.NewMap[string, int]("referrers"),
		}
		ofRight := state.NewLocal(rights.Rows, rights.SubscriberCounts)
		answer := leftOperatorInputs[string, string, int, int]()[1](takeLeft(key)).(engine.Emit[model.KV[string, foreignkey.RightRows[string, int]]])
		calls := rights.Callbacks(engine.StandaloneOp(), [][]any{{answer}}, ofRight)
		toRight[key] = func(k string, v slowReferral) error {
			return calls.Process(&model.Meta{}, &engine.KeyedElement[string, slowReferral]{Key: k, Value: v})
		}
		empty = append(empty, func() bool { return len(rights.Rows.Get(ofRight))+rights.SubscriberCounts.Len(ofRight) == 0 })
	}
	takeRight := func(from string) engine.Emit[model.KV[string, slowReferral]] {
		return func(m *model.Meta, kv *model.KV[string, slowReferral]) {
			send(j, from+" to "+kv.Key, kv.Key, kv.Value, toRight[kv.Key])
		}
	}
	sides := rightOperatorInputs[string, string, int, int]()
	refer := sides[0](takeRight("left")).(engine.Emit[Change[model.KV[string, foreignkey.Reference[string, int]]]])
	direct := leftOperatorInputs[string, string, int, int]()[0](takeLeft("left")).(engine.Emit[Change[model.KV[string, foreignkey.Reference[string, int]]]])
	j.left = func(m *model.Meta, c *Change[model.KV[string, foreignkey.Reference[string, int]]]) {
		refer(m, c)
		direct(m, c)
	}
	j.right = sides[1](takeRight("right")).(engine.Emit[Change[model.KV[string, int]]])
	j.empty = func() bool { return !slices.ContainsFunc(empty, func(f func() bool) bool { return !f() }) }
	return j
}

// say receives the output of the task that owns the left key.
func (j *slowJoin) say(m *model.Meta, kv *model.KV[string, string]) {
	if i := slices.Index(j.said, kv.Value); m.Pane.Retraction {
		j.said = slices.Delete(j.said, i, i+1)
	} else {
		j.said = append(j.said, kv.Value)
	}
}

// send appends a message to the queue of the given route.
func send[V any](j *slowJoin, route, key string, v V, take func(key string, v V) error) {
	if _, known := j.sent[route]; !known {
		j.routes = append(j.routes, route)
	}
	j.sent[route] = append(j.sent[route], func() {
		if err := take(key, v); err != nil {
			j.t.Fatal(err)
		}
	})
}

// deliver delivers the next message of one route. It returns false if there is none.
func (j *slowJoin) deliver(pick func(n int) int) bool {
	var waiting []string
	for _, route := range j.routes {
		if len(j.sent[route]) > 0 {
			waiting = append(waiting, route)
		}
	}
	if len(waiting) == 0 {
		return false
	}
	route := waiting[pick(len(waiting))]
	next := j.sent[route][0]
	j.sent[route] = j.sent[route][1:]
	next()
	return true
}

// changeOf returns the change of a key from one value to another. A nil value means that the row is absent.
func changeOf[V any](key string, old, now *V) *Change[model.KV[string, V]] {
	var c Change[model.KV[string, V]]
	if old != nil {
		c.Kind, c.Old = Delete, model.KVOf(key, *old)
	}
	if now != nil {
		c.Kind, c.New = Insert, model.KVOf(key, *now)
	}
	if old != nil && now != nil {
		c.Kind = Update
	}
	return &c
}

// However long messages are delayed, the final result reflects the latest rows. A result exists as long as the left row
// and both right rows exist. Once all rows are deleted, no state remains.
func TestAForeignKeyJoinWithSlowMessages(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		j := newSlowJoin(t)
		var left *foreignkey.Reference[string, int]
		right := map[string]*int{}
		deletes := rapid.Bool().Draw(rt, "deletes")
		pick := func(n int) int { return rapid.IntRange(0, n-1).Draw(rt, "route") }
		change := func(now *foreignkey.Reference[string, int]) {
			if left != nil || now != nil {
				j.left(&model.Meta{}, changeOf("k", left, now))
			}
			left = now
		}
		changeRight := func(key string, now *int) {
			if right[key] != nil || now != nil {
				j.right(&model.Meta{}, changeOf(key, right[key], now))
			}
			right[key] = now
		}
		changeRight("x", new(0))
		changeRight("y", new(0))
		for j.deliver(pick) { // deliver both right rows before the random steps
		}
		for i := range rapid.IntRange(1, 30).Draw(rt, "steps") {
			key := rapid.SampledFrom([]string{"x", "y"}).Draw(rt, "key")
			gone := deletes && rapid.IntRange(0, 3).Draw(rt, "gone") == 0
			switch rapid.IntRange(0, 4).Draw(rt, "step") {
			case 0:
				change(&foreignkey.Reference[string, int]{To: key, Row: i})
				if gone {
					change(nil)
				}
			case 1:
				changeRight(key, new(i))
				if gone {
					changeRight(key, nil)
				}
			default:
				j.deliver(pick)
			}
		}
		for j.deliver(pick) {
		}
		var want []string
		if left != nil && right[left.To] != nil {
			want = []string{fmt.Sprint(left.Row, " with ", *right[left.To])}
		}
		if !slices.Equal(j.said, want) || j.toldGone && !deletes {
			rt.Fatalf("the result is %q, want %q; temporarily missing: %v", j.said, want, j.toldGone)
		}
		change(nil)
		changeRight("x", nil)
		changeRight("y", nil)
		for j.deliver(pick) {
		}
		if len(j.said) > 0 || !j.empty() {
			rt.Fatalf("after deleting all rows, the result is %q; state empty: %v", j.said, j.empty())
		}
	})
}
