package tables

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A pair is a result of the joins under test. Rows are positive, and 0 is an absent side.
type pair [2]int

type sides [2][]int

type emittedPair struct {
	pair pair
	meta model.Meta
}

// A oneKeyJoin is a join with one key. It checks that each retraction has the metadata of an emitted result.
type oneKeyJoin struct {
	*Aggregate
	t      *testing.T
	joiner *Joiner
	keys   *backend.Index[int]
	accs   *backend.Slab[sides]

	results map[emittedPair]int
	// updates holds the output since the last change.
	updates [][]emittedPair
}

func listTypeOf[V any]() ListType {
	c, _ := coder.ForType(reflect.TypeFor[V]())
	return ListType{Coder: c, At: ElementAt[V]}
}

func pairOf(values [2]any) (p pair) {
	for side, v := range values {
		if v != nil {
			p[side] = *v.(*int)
		}
	}
	return p
}

func newOneKeyJoin(t *testing.T, kind JoinKind, match func(pair) bool, partSize int) *oneKeyJoin {
	x := &oneKeyJoin{t: t, keys: new(backend.Index[int]), accs: backend.NewSlab(&backend.AccumulatorOps[sides]{Init: func(s *sides) { *s = sides{} }}), results: map[emittedPair]int{}}
	x.joiner = &Joiner{
		JoinKind:   kind,
		Sides:      [2]ListType{listTypeOf[int](), listTypeOf[int]()},
		Results:    listTypeOf[pair](),
		ResultList: reflect.TypeFor[[]pair](),
		Lists:      func(acc any) [2]any { return [2]any{&acc.(*sides)[0], &acc.(*sides)[1]} },
		Compute:    func(result, _ any, values [2]any) { *result.(*pair) = pairOf(values) },
		Emit:       func(m *model.Meta, result any) { x.record(*m, *result.(*pair)) },
	}
	if match != nil {
		x.joiner.Match = func(_ any, values [2]any) Verdict {
			if match(pairOf(values)) {
				return PairMatches
			}
			return PairDiffers
		}
	}

	config := AggregateConfig{
		Output:   x,
		Accs:     x.accs,
		PaneType: x.joiner.ResultList,
		BuildPane: func(_ backend.Keys, _ backend.Entry, _ backend.AccumulatorSlab, a backend.Entry, _ any) any {
			return new(nestedLoops(kind, match, *x.accs.At(a)))
		},
		EmitPane: func(m *model.Meta, pane any) {
			for _, p := range *pane.(*[]pair) {
				x.record(*m, p)
			}
		},
		EqualPanes: func(a, b any) bool { return slices.Equal(*a.(*[]pair), *b.(*[]pair)) },
		Timestamps: model.Latest,
		PaneCount:  new(int64),
		PartSize:   partSize,
		Indexer:    &Indexer{Join: x.joiner},
	}
	x.Aggregate = NewAggregate(config)
	x.Keys = backend.OpenTable(nil, backend.Declaration{}, x.keys, x.Aggregate)
	return x
}

// nestedLoops is the reference.
func nestedLoops(kind JoinKind, match func(pair) bool, rows sides) (results []pair) {
	isMatched := map[pair]bool{}
	for _, left := range rows[0] {
		for _, right := range rows[1] {
			if match != nil && !match(pair{left, right}) {
				continue
			}
			isMatched[pair{left, 0}] = true
			isMatched[pair{0, right}] = true
			if kind.Pairs {
				results = append(results, pair{left, right})
			}
		}
	}
	for side := range rows {
		for _, row := range rows[side] {
			var alone pair
			alone[side] = row
			if kind.EmitsAlone(side, isMatched[alone]) {
				results = append(results, alone)
			}
		}
	}
	return results
}

func (x *oneKeyJoin) BeginUpdate(model.Timestamp)    { x.updates = append(x.updates, nil) }
func (*oneKeyJoin) EndUpdate()                       {}
func (*oneKeyJoin) Enter(backend.Entry, *model.Meta) {}
func (*oneKeyJoin) Failed() bool                     { return false }
func (x *oneKeyJoin) CountUnmatched()                { x.t.Fatal("a retraction equals no row") }

func (x *oneKeyJoin) record(m model.Meta, p pair) {
	update := &x.updates[len(x.updates)-1]
	if n := len(*update); m.Pane.Retraction && n > 0 && !(*update)[n-1].meta.Pane.Retraction {
		x.t.Fatalf("the retraction of %v follows a result of its update", p)
	}
	*update = append(*update, emittedPair{p, m})

	change := 1
	if m.Pane.Retraction {
		change = -1
	}
	m.Pane.Retraction = false
	e := emittedPair{p, m}
	x.results[e] += change
	switch n := x.results[e]; {
	case n < 0:
		x.t.Fatalf("%v is retracted, but the results are %v", e, x.results)
	case n == 0:
		delete(x.results, e)
	}
}

func (x *oneKeyJoin) openKey() backend.Entry {
	k, isNew := x.keys.FindOrInsert(1, new(0))
	if !x.Keys.PrepareForUpdate(k, isNew) {
		x.accs.Start(k)
	}
	return k
}

// change applies one atomic update. A negative row is retracted.
func (x *oneKeyJoin) change(side int, at model.Timestamp, rows ...int) {
	x.updates = nil
	k := x.openKey()
	for _, row := range rows {
		x.Admit(k, int64(min(1, max(-1, row))), at)
		hasIndex := x.PrepareIndex(k, side, row < 0)
		list := &x.accs.At(k)[side]
		switch {
		case row > 0:
			*list = append(*list, row)
			if hasIndex {
				x.AddToIndex(k, side)
			}
		case hasIndex:
			x.RemoveFromIndex(k, side, new(-row))
		default:
			i := slices.Index(*list, -row)
			*list = slices.Delete(*list, i, i+1)
		}
	}
	for !x.Flush() {
	}
}

// moveTo copies the key to an empty join, as a checkpoint does.
func (x *oneKeyJoin) moveTo(restored *oneKeyJoin) {
	restored.results = x.results
	if x.Keys.Len() == 0 {
		return
	}
	from := x.openKey()
	x.Compact(from)
	to := restored.openKey()
	*restored.accs.At(to) = *x.accs.At(from)
	restored.Restore(to, x.State(from, nil))
}

func (x *oneKeyJoin) wantResults(want []pair) {
	x.t.Helper()
	difference := map[pair]int{}
	for e, n := range x.results {
		difference[e.pair] += n
	}
	for _, p := range want {
		difference[p]--
	}
	maps.DeleteFunc(difference, func(_ pair, n int) bool { return n == 0 })
	if len(difference) > 0 {
		x.t.Fatalf("the results differ by %v", difference)
	}
}

var joinKinds = map[string]JoinKind{
	"inner": {Pairs: true},
	"left":  {Pairs: true, Unmatched: [2]bool{true, false}},
	"full":  {Pairs: true, Unmatched: [2]bool{true, true}},
	"semi":  {Matched: true},
	"anti":  {Unmatched: [2]bool{true, false}},
}

func isAscending(p pair) bool { return p[0] < p[1] }

// randomChange returns the rows of an update, and applies it to list.
func randomChange(random *rand.Rand, list *[]int) (rows []int) {
	for range 1 + random.IntN(3) {
		if random.IntN(6) < len(*list) {
			i := random.IntN(len(*list))
			rows = append(rows, -(*list)[i])
			*list = slices.Delete(*list, i, i+1)
			continue
		}
		row := 1 + random.IntN(5)
		rows = append(rows, row)
		*list = append(*list, row)
	}
	return rows
}

// Each case is restored several times.
func TestJoinsAgreeWithNestedLoops(t *testing.T) {
	for name, kind := range joinKinds {
		t.Run(name, func(t *testing.T) {
			for seed := range thorough.Size[uint64](50, 300) {
				random := rand.New(rand.NewPCG(seed, 0))
				match := []func(pair) bool{nil, isAscending}[seed%2]
				partSize := []int{1, 3, 1000}[random.IntN(3)]
				x := newOneKeyJoin(t, kind, match, partSize)

				var rows sides
				for range 40 {
					side := random.IntN(2)
					x.change(side, model.Timestamp(random.IntN(100)-50), randomChange(random, &rows[side])...)
					x.wantResults(nestedLoops(kind, match, rows))
					if random.IntN(5) > 0 {
						continue
					}
					restored := newOneKeyJoin(t, kind, match, partSize)
					x.moveTo(restored)
					x = restored
				}
				for side, list := range rows {
					for _, row := range list {
						x.change(side, 0, -row)
					}
				}
				if len(x.results) > 0 || x.Keys.Len() > 0 {
					t.Fatalf("seed %d: the join has no rows, but the results %v and %d keys", seed, x.results, x.Keys.Len())
				}
			}
		})
	}
}

func TestALargeChangeIsDividedBetweenPartners(t *testing.T) {
	x := newOneKeyJoin(t, joinKinds["left"], isAscending, 4)
	for row := range 5 {
		x.change(0, 1, 1+row)
	}
	x.change(1, 2, 4)
	x.change(1, 3, -4, 9)

	var got []string
	for _, update := range x.updates {
		text := ""
		for _, e := range update {
			sign := map[bool]string{true: "-", false: "+"}[e.meta.Pane.Retraction]
			text += fmt.Sprintf("%s%v at %d in %d, ", sign, e.pair, e.meta.Timestamp, e.meta.Pane.Index)
		}
		got = append(got, text)
	}
	want := []string{
		"-[1 4] at 2 in 5, -[2 4] at 2 in 5, +[1 9] at 3 in 6, +[2 9] at 3 in 6, ",
		"-[3 4] at 2 in 5, -[4 0] at 1 in 3, +[3 9] at 3 in 6, +[4 9] at 3 in 6, ",
		"-[5 0] at 1 in 4, +[5 9] at 3 in 6, ",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
