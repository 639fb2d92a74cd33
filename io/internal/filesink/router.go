package filesink

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// maxCachedRoutes bounds the memory of a router.
const maxCachedRoutes = 1 << 16

// A router assigns the rows of one task to directories and lanes.
type router struct {
	marking
	namers []dirNamer
	dir    []byte // of the current row
	routes map[string]route
	// started has the partitions whose start was sent to all lanes. Repeating a start is harmless.
	started map[string]bool
}

func newRouter(s *Files) *router {
	return &router{marking: s.marking, namers: newDirNamers(s.levels, s.windowZone), routes: map[string]route{}, started: map[string]bool{}}
}

func (r *router) reset() {
	clear(r.routes)
	clear(r.started)
}

// currentRoute returns the route to r.dir, and whether all lanes need the start of its partition.
func (r *router) currentRoute() (to route, needsStart bool) {
	if to, ok := r.routes[string(r.dir)]; ok {
		return to, false
	}
	if len(r.routes) == maxCachedRoutes {
		r.reset()
	}

	timed := &r.namers[slices.IndexFunc(r.namers, func(n dirNamer) bool { return !n.byKey })]
	to.Dir = string(r.dir)
	to.Partition = strings.Join(strings.SplitAfter(to.Dir, "/")[:r.depth], "")
	to.PeriodEnd = r.periodEnd(timed.cachedTime.Time().In(timed.zone))
	r.routes[to.Dir] = to

	needsStart = r.lanes > 1 && !r.started[to.Partition]
	r.started[to.Partition] = true
	return to, needsStart
}

// laneOf returns the lane of the current row. Rows of the same upstream key stay in order.
func (r *router) laneOf(op *engine.Op, to *route) int {
	if r.lanes == 1 {
		return int(crc32.Checksum(r.dir[:len(to.Partition)], castagnoli) % laneCount)
	}
	return op.OriginKeyGroup() % laneCount
}

// routeRows returns the Emit that keys rows by lane.
func routeRows[T any](op *engine.Op, s *Sink[T], next engine.Emit[model.KV[int, laneElement[T]]]) engine.Emit[T] {
	r := newRouter(s.Files)
	op.OnFlush(r.reset) // a portable runner may discard the bundle that has the starts

	var meta model.Meta
	var out model.KV[int, laneElement[T]]
	return engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, func(m *model.Meta, v *T) {
		op.Enter(m, v)
		var err error
		r.dir, err = appendDir(r.dir[:0], r.namers, s.keys, v, m)
		if err != nil {
			op.Fail(m, *v, encodingError{err})
			return
		}

		meta = model.Meta{Timestamp: m.Timestamp, Window: model.GlobalWindow, Pane: m.Pane}
		to, needsStart := r.currentRoute()
		if needsStart {
			for lane := range laneCount {
				out = model.KVOf(lane, laneElement[T]{Route: route{Partition: to.Partition, PeriodEnd: to.PeriodEnd}})
				next(&meta, &out)
			}
		}
		to.Window = m.Window
		out = model.KVOf(r.laneOf(op, &to), laneElement[T]{to, *v})
		next(&meta, &out)
	})
}
