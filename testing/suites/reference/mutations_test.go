package reference_test

const (
	blockLog   = "internal/runner/blocks/log.go"
	blockTask  = "internal/runner/blocks/task.go"
	byWindow   = "internal/engine/aggregation/aligned.go"
	winPaged   = "internal/engine/aggregation/alignedspill.go"
	edge       = "internal/engine/aggregation/typed.go"
	evict      = "internal/state/backend/evict.go"
	exchange   = "internal/engine/exchange.go"
	holds      = "internal/engine/aggregation/holds.go"
	lift       = "internal/engine/aggregation/lift.go"
	merge      = "internal/engine/internal/keywindows/merge.go"
	paned      = "internal/engine/aggregation/trigger.go"
	panedMerge = "internal/engine/aggregation/merge.go"
	panedTime  = "internal/engine/aggregation/triggertime.go"
	parts      = "internal/engine/aggregation/premerge.go"
	retracting = "internal/engine/aggregation/retracting.go"
	task       = "internal/engine/task.go"
	totals     = "internal/engine/aggregation/slidingtotal.go"
	combiners  = "transforms/combiners.go"
	composite  = "triggers/composite.go"
	counting   = "triggers/count.go"
	joining    = "triggers/triggers.go"
	watermark  = "triggers/watermark.go"
)

// totalMutations are bugs in the running totals of sliding windows, which TestTotalsAgreeWithReference must detect.
var totalMutations = []mutation{
	{"running total: an expired slice is not subtracted", []change{{totals, "t.acc.tables.unmerge(accs, j, from, backend.Entry(i))", "_, _, _ = accs, from, i"}}},
	{"running total: a key is removed when its oldest slice expires", []change{{totals, "case t.refCounts[j] == 0:", "case t.table.Has(j):"}}},
	{"running total: a key with no remaining slices keeps its accumulator", []change{{totals, "			t.table.Remove(j)\n", ""}}},
	{"running total: slices are dropped before they are subtracted", []change{{byWindow, "g.runningTotal.afterWindowFired(g.slicesToDrop[w])", "g.runningTotal.afterWindowFired(nil)"}}},
	{"running total: a late element is added only to its slice", []change{{byWindow, "g.runningTotal.addLateRecord(s, i, row)", "_ = i"}}},
	{"running total: a late key does not increment its slice count", []change{{totals, "if int(i) == len(s.entries) {", "if false {"}}},
	{"running total: late panes share the total's accumulators", []change{{totals, "if t.paneAccumulatorCopies == nil {", "if true {"}}},
	{"running total: a key fires once per slice", []change{{totals, "			seen[j/64] |= bit\n", ""}}},
	{"running total: the total is not reset when slices are evicted", []change{
		{winPaged, "\t\tg.resetRunningTotal()\n", ""},
		{byWindow, "\t\tg.resetRunningTotal()\n\t\tg.spilledFiring", "\t\tg.spilledFiring"}}},
	{"blocks: a late element is added only to its slice", []change{{byWindow, "initOpenAccumulator)\n\t\tg.blocks.discard(s)\n", "initOpenAccumulator)\n"}}},
	{"running total: Count's Unmerge adds instead of subtracting", []change{{combiners, "Unmerge(a, b int64) int64 { return a - b }", "Unmerge(a, b int64) int64 { return a + b }"}}},
	{"running total: Sum's Unmerge swaps its operands", []change{{combiners, "Unmerge(a, b N) N { return a - b }", "Unmerge(a, b N) N { return b - a }"}}},
}

// blockMutations are bugs in package blocks, which TestBlocksAgreeWithReference must detect.
var blockMutations = []mutation{
	{"log replay restores deleted keys", []change{{blockLog,
		"				known[string(c.key)] = true\n				if c.kind == opPut {\n", "				if c.kind == opPut {\n					known[string(c.key)] = true\n"}}},
	{"a bundle result omits the key group's watermark hold", []change{{blockTask, "t.task.NextWatermark(), t.task.Hold()", "t.task.NextWatermark(), model.MaxTimestamp"}}},
	{"a reopened task does not restore its input watermark", []change{{blockTask, "t.task.Restore(t.loggedTimes.Watermark,", "t.task.Restore(model.MinTimestamp,"}}},
	{"a task does not request a watermark update at the end of a window", []change{{byWindow,
		"return min(g.firingQueue.EarliestTime(), g.expiryQueue.EarliestTime())", "return g.expiryQueue.EarliestTime()"}}},
}

// partMutations are bugs in the splitting of sessions, which TestRetractionsEndAsBatch must detect.
var partMutations = []mutation{
	{"a session does not shrink after retractions", []change{{parts, "	p.boundsNeedShrinking = true\n", ""}}},
	{"a session does not split at a gap left by retractions", []change{{parts, "last >= 0 && w.Start < spans[last].End", "last >= 0"}}},
	{"a split session does not retract panes outside its new windows", []change{{parts, "\t\t\to.panesToRetract = append(o.panesToRetract, s)\n", ""}}},
	{"the first window of a split session retracts the other windows' panes", []change{{parts, "\t\t\tif keywindows.ContainsWindow(span, s.Meta.Window) {\n", "			if j == 0 && len(spans) > 1 {\n"}}},
	{"a split session does not reset its accumulators", []change{{parts, "	g.accs.Start(n.acc)\n", ""}}},
	{"merging sessions loses their pre-merge windows", []change{{panedMerge, "\tg.windows.movePreMergeWindows(n, o)\n", ""}}},
	{"an emptied session keeps its old bounds for later elements", []change{{parts,
		"!p.boundsNeedShrinking || len(p.list) == 0 {\n", "!p.boundsNeedShrinking || len(p.list) == 0 {\n		p.boundsNeedShrinking = false\n"}}},
	{"a session is saved without its pre-merge windows", []change{{"internal/engine/aggregation/saved.go", "	if o.preMerge != nil {\n", "	if o.preMerge != nil && o.netCount == 0 {\n"}}},
	{"a shrunken session does not reschedule its timers", []change{{parts, "	o.eventWakeup, o.processingWakeup = never, never\n", ""}}},
}

// mutations are bugs that stream processors have had or could plausibly have. TestEngineAgreesWithReference must detect
// each of them.
var mutations = []mutation{
	// Bugs in messages between tasks.
	{"a watermark is applied before the batch in the same message", []change{{task,
		"	if m.Batch != nil {\n		if !midway",
		"	if m.Watermark > model.MinTimestamp {\n		t.advancePortWatermark(t.in.advance(m.Channel, m.Watermark))\n	}\n	if m.Batch != nil {\n		if !midway"}}},
	{"a watermark is sent without flushing the partial batch", []change{{exchange,
		"\tfor task := range l.DownstreamTaskCount {\n\t\tl.send(task, watermark, false)",
		"\tfor task := range l.DownstreamTaskCount {\n\t\tl.sendMessage(task, Message{Watermark: watermark})"}}},
	{"the input watermark is the maximum over channels instead of the minimum", []change{{"internal/engine/watermark.go",
		"lo = min(lo, c)", "lo = max(lo, c)"}}},
	{"a key is sometimes routed to the wrong task", []change{{exchange,
		"\tb := o.Batches[task]\n\tif b == nil || len(b.Rows) == cap(b.Rows) {",
		"\ttask = (task + len(o.Writer.task.outbox)) % o.Writer.DownstreamTaskCount\n\tb := o.Batches[task]\n\tif b == nil || len(b.Rows) == cap(b.Rows) {"}}},
	{"a full batch is not sent", []change{{exchange,
		"		l.send(task, model.MinTimestamp, false)\n		l.task.handleOverflow()\n", "		l.task.handleOverflow()\n"}}},
	{"a trigger fires between a retraction and its replacement", []change{{edge, "if update {\n\t\t\t\tg.afterAtomicUpdateElement(k)", "if false {\n\t\t\t\tg.afterAtomicUpdateElement(k)"}}},
	{"an atomic update is split at a batch boundary", []change{{exchange, "limit = 2 * n", "limit = l.batchLimit()"}}},
	{"a retraction is counted as an insertion", []change{{"internal/engine/unliftedsender.go", "n = -1", "n = 1"}}},

	// Bugs in combiner lifting.
	{"combiner lifting also pre-aggregates late elements", []change{{lift, "if w.End <= l.op.Watermark() {", "if false {"}}},
	{"combiner lifting does not flush a window that ends exactly at the watermark", []change{{lift, "if o.window.End > watermark {", "if o.window.End >= watermark {"}}},
	{"combiner lifting counts a partial aggregate as one element", []change{{lift, "o.window, v.n, v.acc", "o.window, 1, v.acc"}}},

	// Bugs in aligned windows, which all keys share.
	{"aligned windows: an element is on time when the watermark equals the window end", []change{
		{byWindow, "if s.End <= g.watermark ||", "if s.End < g.watermark ||"},
		{winPaged, "if s.End <= g.watermark {", "if s.End < g.watermark {"}}},
	{"aligned windows: a window that ends exactly at the watermark is treated as unfired", []change{{byWindow,
		"case w.End > g.watermark ||", "case w.End >= g.watermark ||"}}},
	{"aligned windows: an element is accepted when the watermark equals the window expiry", []change{{byWindow,
		"case g.lifetime.Expiry(w) <= g.watermark:", "case g.lifetime.Expiry(w) < g.watermark:"}}},
	{"aligned windows: dropped elements are not counted", []change{{byWindow, "g.op.Counts.Dropped += n", "g.op.Counts.Dropped += 0"}}},
	{"aligned windows: a slice is dropped after its first window fires", []change{{byWindow,
		"range g.slicesToDrop[w] {", "range g.slicesOf(w) {"}}},
	{"aligned windows: late panes do not increment the pane index", []change{{byWindow, "	c.Panes++\n", ""}}},
	{"aligned windows: an on-time pane is never marked as last", []change{{byWindow, "Last: keep == nil", "Last: false"}}},
	{"aligned windows: discarding mode accumulates panes", []change{{byWindow, "		values.accs.Free(i)\n		values.panes[i].Live = false\n", ""}}},
	{"aligned windows: only the first unfired window of a slice is scheduled", []change{{byWindow,
		"g.enqueueWindow(w)\n			}", "g.enqueueWindow(w)\n				break\n			}"}}},

	// Bugs in per-key windows.
	{"an element is accepted when the watermark equals the window expiry", []change{{paned,
		"g.lifetime.Expiry(g.lastWindow) > g.watermark", "g.lifetime.Expiry(g.lastWindow) >= g.watermark"}}},
	{"an element is on time when the watermark equals the window end", []change{{paned,
		"if o.window.End <= g.watermark {\n		g.op.Counts.Late", "if o.window.End < g.watermark {\n		g.op.Counts.Late"}}},
	{"a pane is marked early when the watermark equals the window end", []change{{paned,
		"case o.window.End > g.watermark:\n		pane.Timing", "case o.window.End >= g.watermark:\n		pane.Timing"}}},
	{"a window expires one tick late", []change{{paned,
		"next := g.lifetime.Expiry(o.window)", "next := g.lifetime.Expiry(o.window) + 1"}}},
	{"elements dropped from expired windows are not counted", []change{{paned,
		"g.op.Counts.Dropped += count\n		if !known", "if !known"}}},
	{"dropped elements are not sent to the late data output", []change{{edge, "\t\t\t\tdrop(r, g.lastWindow, g.watermark, reason)\n", "				_ = reason\n"}}},
	{"a window accepts elements after its trigger has finished", []change{{paned,
		"if !g.usesDefaultTrigger && g.triggerContext(o).Cell().Finished {", "if g.triggerContext(o); false {"}}},
	{"a finished trigger is evaluated again", []change{{paned,
		"if !ctx.Cell().Finished && ctx.Trigger()", "if ctx.Trigger()"}}},
	{"the pane index never exceeds 1", []change{{paned, "	o.paneCount++\n", "	o.paneCount = 1\n"}}},
	{"more than one pane is marked on time", []change{{paned,
		"case o.nonEarlyPanes == 0 && (o.hasOnTimeElement || o.newElements == 0):", "case o.hasOnTimeElement || o.newElements == 0:"}}},
	{"window expiry emits a second final pane", []change{{paned,
		"g.lifetime.Closing == model.FireAlways && !o.finalPaneEmitted", "g.lifetime.Closing == model.FireAlways"}}},
	{"FireAlways does not emit an on-time pane without new elements", []change{{paned,
		"onTime := g.lifetime.OnTime == model.FireAlways && ", "onTime := false && "}}},
	{"discarding mode accumulates panes", []change{{paned,
		"		g.accs.Free(o.acc)\n		o.hasAccumulator = false\n", ""}}},
	{"accumulating mode discards panes", []change{{paned,
		"if g.lifetime.Panes != model.Accumulating {", "{"}}},
	{"previous panes are never retracted", []change{{retracting,
		"\tg.retractPanes(o)\n", "	o.panesToRetract = o.panesToRetract[:0]\n"}}},
	{"a retraction is emitted after the replacement pane", []change{
		{retracting, "\tg.retractPanes(o)\n", "	before := slices.Clone(o.panesToRetract)\n	o.panesToRetract = o.panesToRetract[:0]\n"},
		{retracting, "\tg.endUpdate() // not deferred", "\tnow := slices.Clone(o.panesToRetract)\n\to.panesToRetract = before\n\tg.retractPanes(o)\n\to.panesToRetract = now\n\tg.endUpdate() // not deferred"}}},
	{"a pane is suppressed as a duplicate although its window changed", []change{{retracting, "s.Meta.Window != o.window || s.Meta.Timestamp", "s.Meta.Timestamp"}}},
	{"a pane is emitted although all its elements were retracted", []change{{retracting, "	if o.netCount > 0 {\n", "	{\n"}}},
	{"a retraction has the pane index of its replacement", []change{{retracting,
		"g.meta.Pane.Retraction = true", "g.meta.Pane.Retraction = true\n		g.meta.Pane.Index = o.paneCount - 1"}}},
	{"pending retractions of merged windows do not hold the watermark", []change{{holds,
		"at = min(at, g.lifetime.Expiry(s.Meta.Window)-1)", ""}}},
	{"a merged window without new elements does not replace its earlier panes", []change{{retracting,
		"return o.newElements > 0 || len(o.panesToRetract) > 0 && o.hasMergedPanes()", "return o.newElements > 0"}}},
	{"timers are not rescheduled when a dropped element merges windows", []change{{paned,
		"\t\tg.scheduleWakeups(k, o) // the window may have changed in a merge, even though the element is dropped\n", ""}}},
	{"the watermark hold is not updated when a dropped element merges windows", []change{{paned,
		"\t\t\tg.updateHold(k, o)\n\t\t}\n\t\treturn nil, model.TriggerFinished", "		}\n		return nil, model.TriggerFinished"}}},
	{"the Earliest timestamp combiner keeps the first timestamp to arrive", []change{{"internal/tables/aggregate.go",
		"rule == model.Earliest && at < pane", "false"}}},

	// Bugs in watermarks and timers.
	{"watermark holds are ignored", []change{{holds, "return min(g.queuedHold(), g.keys.NextDue(backend.WatermarkHold))", "return model.MaxTimestamp"}}},
	{"a window without pending on-time elements holds the watermark", []change{{holds,
		"	if o.hasOnTimeElement {\n		at = g.heldTimestamp(o)", "	{\n		at = g.heldTimestamp(o)"}}},
	{"a watermark hold is released once the input watermark passes it", []change{{holds,
		"	if o.hasOnTimeElement {\n		at = g.heldTimestamp(o)", "	if o.hasOnTimeElement && g.heldTimestamp(o) >= g.watermark {\n		at = g.heldTimestamp(o)"}}},
	{"elements behind the watermark affect the pane timestamp", []change{{paned,
		"\tif at >= g.watermark {\n\t\tg.updatePaneTimestamp(o, at)", "\t{\n\t\tg.updatePaneTimestamp(o, at)"}}},
	{"the pane timestamp is not reset after a firing", []change{{retracting,
		"\to.hasOnTimeElement = false\n\to.paneTime = never\n", "\to.hasOnTimeElement = false\n"}}},
	{"merging windows loses the pane timestamp", []change{{panedMerge,
		"\tif o.paneTime < never {\n\t\tg.updatePaneTimestamp(n, o.paneTime)\n\t}\n", ""}}},
	{"triggers see the target watermark instead of the timer's timestamp", []change{{panedTime,
		"g.watermark = max(g.watermark, min(due.At, watermark))", "g.watermark = watermark"}}},
	{"triggers see the target processing time instead of the timer's timestamp", []change{{panedTime,
		"g.now = max(g.now, due.At)", "g.now = now"}}},
	{"the operator never requests a processing-time wakeup", []change{{panedTime,
		"return min(g.processingTimeQueue.EarliestTime(), g.keys.NextDue(backend.ProcessingTime))", "return model.MaxTimestamp"}}},
	{"processing-time timers of spilled keys request no wakeup", []change{{panedTime,
		"return min(g.processingTimeQueue.EarliestTime(), g.keys.NextDue(backend.ProcessingTime))", "return g.processingTimeQueue.EarliestTime()"}}},
	{"spilled keys do not hold the watermark", []change{{holds,
		"return min(g.queuedHold(), g.keys.NextDue(backend.WatermarkHold))", "return g.queuedHold()"}}},
	{"a previously saved dirty key is evicted without being written", []change{{evict,
		"	if p.entryEpochs[i]&^entrySavedBit != 0 {\n", "	if p.entryEpochs[i]&^entrySavedBit != 0 && p.entryEpochs[i]&entrySavedBit == 0 {\n"}}},
	{"a key's old due time stays in the due-time index", []change{{"internal/state/backend/dueindex.go",
		"\t\tif was[what] < Never {\n\t\t\ts := p.appendDueIndexKey(c, what, was[what], group, key)\n\t\t\tc.deletes = append(c.deletes, s)\n\t\t}\n", ""}}},
	{"a deleted key is reloaded from the spill store", []change{{"internal/state/backend/spill.go",
		"p.needsPointRead(p.hash(i), p.key) && !p.isDeleted(p.hash(i), p.key[head:]) {", "p.needsPointRead(p.hash(i), p.key) && head > 0 {"}}},
	{"spilled keys with due timers are not reloaded", []change{{"internal/engine/internal/timequeue/heap.go",
		"\tkeys.LoadDueKeys(clock, queued, now)\n", "	_ = queued\n"}}},
	{"processing-time timers are never queued", []change{{paned,
		"g.compactQueue(&g.processingTimeQueue, g.processingTimeQueue.Add(at, o.window, k), func(o *openWindow) model.Timestamp { return o.processingWakeup })", ""}}},

	// Bugs in merging windows.
	{"adjacent sessions merge without overlapping", []change{
		{"windowing/sessions.go", "windows[j].Start < span.End", "windows[j].Start <= span.End"},
		{merge, "p.BoundsAt(l, lo-1).Overlaps(w)", "p.BoundsAt(l, lo-1).End >= w.Start"},
		{merge, "p.BoundsAt(l, hi).Overlaps(w)", "p.BoundsAt(l, hi).Start <= w.End"}}},
	{"a session that merges with an earlier neighbor ignores later ones", []change{{merge,
		"for hi = i; hi < len(l.Open) &&", "for hi = i; lo == i && hi < len(l.Open) &&"}}},
	{"window expiry is checked before merging", []change{{paned,
		"	i, open := g.windowFor(k, w, n)\n",
		"	if g.lifetime.Expiry(w) <= g.watermark {\n		if !known {\n			g.keys.Remove(k)\n		}\n		g.op.Counts.Dropped += count\n		return nil, model.WindowExpired\n	}\n	i, open := g.windowFor(k, w, n)\n"}}},
	{"a merged window loses its timers", []change{{panedTime,
		"if *at != due.At || !keywindows.ContainsWindow(o.window, due.Window) {", "if *at != due.At || o.window != due.Window {"}}},
	{"a merged window loses its watermark hold", []change{
		{holds, "return o.watermarkHold == t && keywindows.ContainsWindow(o.window, w)", "return o.watermarkHold == t && o.window == w"},
		{holds, "o.queuedHold == h.At && keywindows.ContainsWindow(o.window, h.Window)", "o.queuedHold == h.At && o.window == h.Window"}}},
	{"a watermark hold that has advanced is not requeued", []change{{holds,
		"\t\tg.requeueHold(h)\n", ""}}},
	{"an extended window loses its trigger state", []change{{panedMerge,
		"\t\tg.mergeTriggerState(o, g.triggerState)\n", ""}}},
	{"a window merged into another loses its trigger state", []change{{panedMerge,
		"\t\tg.mergeTriggerState(n, g.windows.triggerState(o))\n", ""}}},
	{"an empty window contributes trigger state to a merge", []change{{panedMerge,
		"func (o *openWindow) hasReceivedElement() bool { return o.eventWakeup < never }", "func (o *openWindow) hasReceivedElement() bool { return true }"}}},
	{"panes of a window merged into another are not retracted", []change{{panedMerge,
		"\tn.panesToRetract = append(n.panesToRetract, o.panesToRetract...)\n", ""}}},
	{"a window merged into another loses its accumulator", []change{{panedMerge,
		"		g.accs.Merge(n.acc, g.accs, o.acc)\n", ""}}},
	{"on-time elements become late when windows merge", []change{{panedMerge,
		"\tn.hasOnTimeElement = n.hasOnTimeElement || o.hasOnTimeElement || o.newElements > 0 && n.window.End > g.watermark\n", ""}}},
	{"an extended window does not reset its pane index", []change{{panedMerge,
		"\tif o.paneCount > 0 {\n\t\to.paneCount, o.nonEarlyPanes, o.finalPaneEmitted = 0, 0, false\n\t}\n", ""}}},

	// Bugs in triggers.
	{"AfterCount loses its count when windows merge", []change{{counting, "		c.Cell().Count += from[0].Count\n", ""}}},
	{"AfterEach resumes from the most advanced window after a merge", []change{{composite,
		"		if !was[0].Finished {\n			s.Reset()\n		}\n", "		if !was[0].Finished && cell.Count > max(from[0].Count, 1) {\n			return\n		}\n"}}},
	{"a composite trigger finished by the window end stays finished when the window is extended", []change{{joining,
		"was.At&finishedByWindowEnd != 0 && c.Watermark < c.Window.End {", "false {"}}},
	{"a composite trigger that finished early resumes when the window is extended", []change{{joining,
		"	if !c.FiresBeforeEnd() {", "	{"}}},
	{"AfterEach does not return to a subtrigger that a merge reopens", []change{{composite,
		"t[i].OnMerge(s, was); !s.Cell().Finished {", "t[i].OnMerge(s, was); !was[0].Finished {"}}},
	{"AfterWatermark stays in its late phase when a window is extended past the watermark", []change{{watermark,
		"if fired && c.Watermark >= c.Window.End {", "if fired {"}}},
	{"Repeatedly does not reset its subtrigger", []change{{composite,
		"	if s.Cell().Finished {\n		s.Reset()\n	}\n", "	s.Cell().Finished = false\n"}}},
	{"AfterWatermark stays in its early phase after the on-time pane", []change{{watermark,
		"		cell.Count = 1\n		cell.Finished = t.Late == nil\n		if a != nil {", "		if a != nil {"}}},
}
