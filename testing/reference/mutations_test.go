package reference_test

const (
	blockLog   = "internal/runner/blocks/log.go"
	blockTask  = "internal/runner/blocks/task.go"
	byWindow   = "internal/engine/alignedwindowop.go"
	winPaged   = "internal/engine/alignedwindowopspill.go"
	edge       = "internal/engine/typed.go"
	evict      = "internal/state/backend/evict.go"
	exchange   = "internal/engine/exchange.go"
	holds      = "internal/engine/triggeropholds.go"
	lift       = "internal/engine/lift.go"
	merge      = "internal/engine/merge.go"
	paned      = "internal/engine/triggerop.go"
	panedMerge = "internal/engine/triggeropmerge.go"
	panedTime  = "internal/engine/triggeroptime.go"
	parts      = "internal/engine/premergewindows.go"
	retracting = "internal/engine/retracting.go"
	task       = "internal/engine/task.go"
	totals     = "internal/engine/slidingtotal.go"
	combiners  = "transforms/combiners.go"
	composite  = "triggers/composite.go"
	counting   = "triggers/count.go"
	joining    = "triggers/triggers.go"
	watermark  = "triggers/watermark.go"
)

// totalMutations are bugs in the running totals of sliding windows, which TestTotalsAgreeWithReference must detect.
var totalMutations = []mutation{
	{"total: a slice is not taken out", []change{{totals, "t.acc.tables.unmerge(accs, j, from, backend.Entry(i))", "_, _, _ = accs, from, i"}}},
	{"total: a key goes with its oldest slice", []change{{totals, "if t.refCounts[j]--; t.refCounts[j] == 0 {", "if t.refCounts[j]--; t.table.Has(j) {"}}},
	{"total: a key that has left keeps its accumulator", []change{{totals, "			t.table.Remove(j)\n", ""}}},
	{"total: a slice is taken out after it was dropped", []change{{byWindow, "g.runningTotal.afterWindowFired(g.slicesToDrop[w])", "g.runningTotal.afterWindowFired(nil)"}}},
	{"total: a late element is only in its slice", []change{{byWindow, "g.runningTotal.addLateRecord(s, i, row)", "_ = i"}}},
	{"total: a late key is not counted", []change{{totals, "if int(i) == len(s.entries) {", "if false {"}}},
	{"total: late panes share its accumulators", []change{{totals, "if t.paneAccumulatorCopies == nil {", "if true {"}}},
	{"total: a key fires once for each slice", []change{{totals, "			seen[j/64] |= bit\n", ""}}},
	{"total: it is kept when its slices have evicted", []change{
		{winPaged, "\tif g.op.evictWindows() {\n\t\tg.resetRunningTotal()\n\t}\n", "\tg.op.evictWindows()\n"},
		{byWindow, "\t\tg.resetRunningTotal()\n", ""}}},
	{"total: a count adds what it is to take out", []change{{combiners, "Unmerge(a, b int64) int64 { return a - b }", "Unmerge(a, b int64) int64 { return a + b }"}}},
	{"total: a sum takes out the wrong way round", []change{{combiners, "Unmerge(a, b N) N { return a - b }", "Unmerge(a, b N) N { return b - a }"}}},
}

// blockMutations are bugs in package blocks, which TestBlocksAgreeWithReference must detect.
var blockMutations = []mutation{
	{"keys that were removed come back", []change{{blockLog,
		"				known[string(c.key)] = true\n				if c.kind == opPut {\n", "				if c.kind == opPut {\n					known[string(c.key)] = true\n"}}},
	{"the watermark passes what a key group still holds", []change{{blockTask, "t.task.NextWatermark(), t.task.Hold()", "t.task.NextWatermark(), model.MaxTimestamp"}}},
	{"a task that is opened again forgets its watermark", []change{{blockTask, "t.task.Restore(t.loggedTimes.Watermark,", "t.task.Restore(model.MinTimestamp,"}}},
	{"a task is not told the watermark at which a window ends", []change{{byWindow,
		"return min(g.firingQueue.earliestTime(), g.expiryQueue.earliestTime())", "return g.expiryQueue.earliestTime()"}}},
}

// partMutations are bugs in the splitting of sessions, which TestRetractionsEndAsBatch must detect.
var partMutations = []mutation{
	{"a session keeps its bounds when elements are taken back", []change{{parts, "	p.boundsNeedShrinking = true\n", ""}}},
	{"a session holds together over a gap", []change{{parts, "last >= 0 && w.Start < spans[last].End", "last >= 0"}}},
	{"a session that comes apart forgets what it said", []change{{parts, "\t\t\to.panesToRetract = append(o.panesToRetract, s)\n", ""}}},
	{"the parts of a session take back each other's panes", []change{{parts, "\t\t\tif containsWindow(span, s.meta.Window) {\n", "			if j == 0 && len(spans) > 1 {\n"}}},
	{"a session that comes apart has all its elements in each part", []change{{parts, "	g.accs.Start(n.acc)\n", ""}}},
	{"a session forgets its parts when it joins another", []change{{panedMerge, "\tg.windows.movePreMergeWindows(n, o)\n", ""}}},
	{"a session without elements keeps its bounds for those to come", []change{{parts,
		"!p.boundsNeedShrinking || len(p.list) == 0 {\n", "!p.boundsNeedShrinking || len(p.list) == 0 {\n		p.boundsNeedShrinking = false\n"}}},
	{"a session that was saved does not come apart", []change{{"internal/engine/saved.go", "	if o.preMerge != nil {\n", "	if o.preMerge != nil && o.netCount == 0 {\n"}}},
	{"a session that shrinks loses its wakeups", []change{{parts, "	o.eventWakeup, o.processingWakeup = never, never\n", ""}}},
}

// mutations are bugs that stream processors have had or could plausibly have. TestEngineAgreesWithReference must detect
// each of them.
var mutations = []mutation{
	// Bugs in messages between tasks.
	{"the watermark overtakes the batch that it comes with", []change{{task,
		"	if m.Batch != nil {\n		if !midway",
		"	if m.Watermark > model.MinTimestamp {\n		t.advancePortWatermark(t.in.advance(m.Channel, m.Watermark))\n	}\n	if m.Batch != nil {\n		if !midway"}}},
	{"a watermark goes without the batch that is not full yet", []change{{exchange,
		"	for task := range l.downstreamTaskCount {\n		l.send(task, watermark, false)",
		"	for task := range l.downstreamTaskCount {\n		l.sendMessage(task, Message{Watermark: watermark})"}}},
	{"the highest of the channels' watermarks counts", []change{{"internal/engine/watermark.go",
		"lo = min(lo, c)", "lo = max(lo, c)"}}},
	{"a key goes to the wrong task now and then", []change{{exchange,
		"	b := o.batches[task]\n	if b == nil || len(b.Rows) == cap(b.Rows) {",
		"	task = (task + len(o.writer.task.outbox)) % o.writer.downstreamTaskCount\n	b := o.batches[task]\n	if b == nil || len(b.Rows) == cap(b.Rows) {"}}},
	{"a full batch is not sent", []change{{exchange,
		"		l.send(task, model.MinTimestamp, false)\n		return false\n", "		return false\n"}}},
	{"a result is emitted between a retraction and what replaces it", []change{{edge, "if update {\n\t\t\t\tg.afterAtomicUpdateElement(k)", "if false {\n\t\t\t\tg.afterAtomicUpdateElement(k)"}}},
	{"an update is cut where a batch is full", []change{{exchange, "limit = 2 * n", "limit = l.batchLimit()"}}},
	{"a retraction counts as an element", []change{{"internal/engine/unliftedsender.go", "n = -1", "n = 1"}}},

	// Bugs in combiner lifting.
	{"the lift folds late elements, too", []change{{lift, "if w.End <= l.op.task.lateThreshold {", "if false {"}}},
	{"the lift keeps what ends right at the watermark", []change{{lift, "if o.window.End > watermark {", "if o.window.End >= watermark {"}}},
	{"the lift counts what it folds as one element", []change{{lift, "o.window, v.n, v.acc", "o.window, 1, v.acc"}}},

	// Bugs in aligned windows, which all keys share.
	{"by window: what comes right at the end is on time", []change{
		{byWindow, "if s.End <= g.watermark ||", "if s.End < g.watermark ||"},
		{winPaged, "if s.End <= g.watermark {", "if s.End < g.watermark {"}}},
	{"by window: a window that ends right at the watermark is still to fire", []change{{byWindow,
		"case w.End > g.watermark ||", "case w.End >= g.watermark ||"}}},
	{"by window: what comes right at the expiry is taken", []change{{byWindow,
		"case g.lifetime.Expiry(w) <= g.watermark:", "case g.lifetime.Expiry(w) < g.watermark:"}}},
	{"by window: drops are not counted", []change{{byWindow, "g.op.Counts.Dropped += n", "g.op.Counts.Dropped += 0"}}},
	{"by window: a slice goes with the first window that it is in", []change{{byWindow,
		"range g.slicesToDrop[w] {", "range g.slicesOf(w) {"}}},
	{"by window: late panes are not counted on", []change{{byWindow, "	c.Panes++\n", ""}}},
	{"by window: an on-time pane is never the last", []change{{byWindow, "Last: keep == nil", "Last: false"}}},
	{"by window: discarding panes accumulate", []change{{byWindow, "		values.accs.Free(i)\n		values.panes[i].Live = false\n", ""}}},
	{"by window: windows that end together fire one", []change{{byWindow,
		"g.enqueueWindow(w)\n		}", "g.enqueueWindow(w)\n			break\n		}"}}},

	// Bugs in per-key windows.
	{"what comes right at the expiry is taken", []change{{paned,
		"g.lifetime.Expiry(g.lastWindow) > g.watermark", "g.lifetime.Expiry(g.lastWindow) >= g.watermark"}}},
	{"what comes right at the end is on time", []change{{paned,
		"if o.window.End <= g.watermark {\n		g.op.Counts.Late", "if o.window.End < g.watermark {\n		g.op.Counts.Late"}}},
	{"a pane right at the end is early", []change{{paned,
		"case o.window.End > g.watermark:\n		pane.Timing", "case o.window.End >= g.watermark:\n		pane.Timing"}}},
	{"a window expires a tick late", []change{{paned,
		"next := g.lifetime.Expiry(o.window)", "next := g.lifetime.Expiry(o.window) + 1"}}},
	{"drops are not counted", []change{{paned,
		"g.op.Counts.Dropped += count\n		if !known", "if !known"}}},
	{"what is dropped is not handed on", []change{{edge, "\t\t\t\tdrop(r, g.lastWindow, g.watermark, reason)\n", "				_ = reason\n"}}},
	{"a window whose trigger has finished takes elements", []change{{paned,
		"if !g.usesDefaultTrigger && g.triggerContext(o).Cell().Finished {", "if g.triggerContext(o); false {"}}},
	{"a finished trigger is asked again", []change{{paned,
		"if !ctx.Cell().Finished && ctx.Trigger()", "if ctx.Trigger()"}}},
	{"pane numbers stand still", []change{{paned, "	o.paneCount++\n", "	o.paneCount = 1\n"}}},
	{"the on-time pane comes twice", []change{{paned,
		"case o.nonEarlyPanes == 0 && (o.hasOnTimeElement || o.newElements == 0):", "case o.hasOnTimeElement || o.newElements == 0:"}}},
	{"the last pane comes though another said it was the last", []change{{paned,
		"g.lifetime.Closing == model.FireAlways && !o.finalPaneEmitted", "g.lifetime.Closing == model.FireAlways"}}},
	{"no on-time pane without something new", []change{{paned,
		"onTime := g.lifetime.OnTime == model.FireAlways && ", "onTime := false && "}}},
	{"discarding panes accumulate", []change{{paned,
		"		g.accs.Free(o.acc)\n		o.hasAccumulator = false\n", ""}}},
	{"accumulating panes discard", []change{{paned,
		"if g.lifetime.Panes != model.Accumulating {", "{"}}},
	{"nothing is taken back", []change{{retracting,
		"\tg.retractPanes(o)\n", "	o.panesToRetract = o.panesToRetract[:0]\n"}}},
	{"a pane is taken back after the one that replaces it", []change{
		{retracting, "\tg.retractPanes(o)\n", "	before := slices.Clone(o.panesToRetract)\n	o.panesToRetract = o.panesToRetract[:0]\n"},
		{retracting, "\tif !g.windowsShareAtomicUpdate {\n\t\tg.op.task.endUpdate()", "\tnow := slices.Clone(o.panesToRetract)\n\to.panesToRetract = before\n\tg.retractPanes(o)\n\to.panesToRetract = now\n\tif !g.windowsShareAtomicUpdate {\n\t\tg.op.task.endUpdate()"}}},
	{"a pane that says something else is left out", []change{{retracting, "s.meta.Window != o.window || s.meta.Timestamp", "s.meta.Timestamp"}}},
	{"a pane of what was all taken back is emitted", []change{{retracting, "	if o.netCount > 0 {\n", "	{\n"}}},
	{"a retraction is numbered as the pane that it precedes", []change{{retracting,
		"g.meta.Pane.Retraction = true", "g.meta.Pane.Retraction = true\n		g.meta.Pane.Index = o.paneCount - 1"}}},
	{"what merged windows said is let go of before it is taken back", []change{{holds,
		"at = min(at, g.lifetime.Expiry(s.meta.Window)-1)", ""}}},
	{"what merged windows said is never said again where nothing new came", []change{{retracting,
		"return o.newElements > 0 || len(o.panesToRetract) > 0 && o.hasMergedPanes()", "return o.newElements > 0"}}},
	{"a dropped element that merges windows leaves their wakeups", []change{{paned,
		"\t\tg.scheduleWakeups(k, o) // the window may have changed in a merge, even though the element is dropped\n", ""}}},
	{"a dropped element that merges windows lets go of what they hold", []change{{paned,
		"\t\t\tg.updateHold(k, o)\n\t\t}\n\t\treturn nil, model.TriggerFinished", "		}\n		return nil, model.TriggerFinished"}}},
	{"the earliest timestamp is the first that came", []change{{paned,
		"g.lifetime.Timestamps == model.Earliest && at < pane", "false"}}},

	// Bugs in watermarks and timers.
	{"nothing holds the watermark", []change{{holds, "return min(g.queuedHold(), g.keys.NextDue(backend.WatermarkHold))", "return model.MaxTimestamp"}}},
	{"the watermark is held when all is said", []change{{holds,
		"	if o.hasOnTimeElement {\n		at = g.heldTimestamp(o)", "	{\n		at = g.heldTimestamp(o)"}}},
	{"the watermark is let go once it has passed what is held", []change{{holds,
		"	if o.hasOnTimeElement {\n		at = g.heldTimestamp(o)", "	if o.hasOnTimeElement && g.heldTimestamp(o) >= g.watermark {\n		at = g.heldTimestamp(o)"}}},
	{"what is behind the watermark counts for the timestamp of what came in time", []change{{paned,
		"\tif at >= g.watermark {\n\t\tg.updatePaneTimestamp(o, at)", "\t{\n\t\tg.updatePaneTimestamp(o, at)"}}},
	{"a pane has the timestamp of the one before", []change{{paned,
		"o.newElements, o.hasOnTimeElement, o.paneTime = 0, false, never", "o.newElements, o.hasOnTimeElement = 0, false"}}},
	{"the timestamp of a window that merges is lost", []change{{panedMerge,
		"\tif o.paneTime < never {\n\t\tg.updatePaneTimestamp(n, o.paneTime)\n\t}\n", ""}}},
	{"windows see the watermark where it goes, not where it is", []change{{panedTime,
		"g.watermark = max(g.watermark, min(due.at, watermark))", "g.watermark = watermark"}}},
	{"windows see processing time where it goes, not where it is", []change{{panedTime,
		"g.now = max(g.now, due.at)", "g.now = now"}}},
	{"nobody asks to be told the processing time", []change{{panedTime,
		"return min(g.processingTimeQueue.earliestTime(), g.keys.NextDue(backend.ProcessingTime))", "return model.MaxTimestamp"}}},
	{"the processing time of keys that are not in memory is not asked for", []change{{panedTime,
		"return min(g.processingTimeQueue.earliestTime(), g.keys.NextDue(backend.ProcessingTime))", "return g.processingTimeQueue.earliestTime()"}}},
	{"keys that are not in memory do not hold the watermark", []change{{holds,
		"return min(g.queuedHold(), g.keys.NextDue(backend.WatermarkHold))", "return g.queuedHold()"}}},
	{"a key that changed is evicted without being written", []change{{evict,
		"	if p.entryEpochs[i]&^entrySavedBit != 0 {\n", "	if p.entryEpochs[i]&^entrySavedBit != 0 && p.entryEpochs[i]&entrySavedBit == 0 {\n"}}},
	{"what a key was due at stays in the index", []change{{"internal/state/backend/dueindex.go",
		"\t\tif was[what] < Never {\n\t\t\ts := p.appendDueIndexKey(c, what, was[what], group, key)\n\t\t\tc.deletes = append(c.deletes, s)\n\t\t}\n", ""}}},
	{"a key that was deleted is read again", []change{{"internal/state/backend/spill.go",
		"err == nil && !p.isDeleted(p.hash(i), p.key[head:]) {", "err == nil && head > 0 {"}}},
	{"keys that are not in memory are not looked at", []change{{"internal/engine/queue.go",
		"\tkeys.LoadDueKeys(clock, queued, now)\n", "	_ = queued\n"}}},
	{"processing time wakes nobody", []change{{paned,
		"g.compactQueue(&g.processingTimeQueue, g.processingTimeQueue.add(at, o.window, k), func(o *openWindow) model.Timestamp { return o.processingWakeup })", ""}}},

	// Bugs in merging windows.
	{"sessions that touch are one", []change{
		{"windowing/sessions.go", "windows[j].Start < span.End", "windows[j].Start <= span.End"},
		{merge, "p.boundsAt(l, lo-1).Overlaps(w)", "p.boundsAt(l, lo-1).End >= w.Start"},
		{merge, "p.boundsAt(l, hi).Overlaps(w)", "p.boundsAt(l, hi).Start <= w.End"}}},
	{"a session merges with one neighbour only", []change{{merge,
		"for hi = i; hi < len(l.open) &&", "for hi = i; lo == i && hi < len(l.open) &&"}}},
	{"whether an element is dropped is decided before merging", []change{{paned,
		"	i, open := g.windowFor(k, w, n)\n",
		"	if g.lifetime.Expiry(w) <= g.watermark {\n		if !known {\n			g.keys.Remove(k)\n		}\n		g.op.Counts.Dropped += count\n		return nil, model.WindowExpired\n	}\n	i, open := g.windowFor(k, w, n)\n"}}},
	{"a window that merged loses its wakeups", []change{{panedTime,
		"if *at != due.at || !containsWindow(o.window, due.window) {", "if *at != due.at || o.window != due.window {"}}},
	{"a window that merged loses its hold", []change{
		{holds, "return o.watermarkHold == t && containsWindow(o.window, w)", "return o.watermarkHold == t && o.window == w"},
		{holds, "o.queuedHold == h.at && containsWindow(o.window, h.window)", "o.queuedHold == h.at && o.window == h.window"}}},
	{"a window whose hold has risen is not queued anew", []change{{holds,
		"\t\tg.requeueHold(h)\n", ""}}},
	{"a window that grows forgets what its trigger remembers", []change{{panedMerge,
		"\t\tg.mergeTriggerState(o, g.triggerState)\n", ""}}},
	{"a window that joins another forgets what its trigger remembers", []change{{panedMerge,
		"\t\tg.mergeTriggerState(n, g.windows.triggerState(o))\n", ""}}},
	{"a window that nothing has fallen into has a say when windows merge", []change{{panedMerge,
		"func (o *openWindow) hasReceivedElement() bool { return o.eventWakeup < never }", "func (o *openWindow) hasReceivedElement() bool { return true }"}}},
	{"what a window said is not taken back when it joins another", []change{{panedMerge,
		"\tn.panesToRetract = append(n.panesToRetract, o.panesToRetract...)\n", ""}}},
	{"what a window holds is lost when it joins another", []change{{panedMerge,
		"		g.accs.Merge(n.acc, g.accs, o.acc)\n", ""}}},
	{"what is on time is late when windows merge", []change{{panedMerge,
		"\tn.hasOnTimeElement = n.hasOnTimeElement || o.hasOnTimeElement || o.newElements > 0 && n.window.End > g.watermark\n", ""}}},
	{"the panes of a window that grows are counted on", []change{{panedMerge,
		"\tif o.paneCount > 0 {\n\t\to.paneCount, o.nonEarlyPanes, o.finalPaneEmitted = 0, 0, false\n\t}\n", ""}}},

	// Bugs in triggers.
	{"a merged count starts from nothing", []change{{counting, "		c.Cell().Count += from[0].Count\n", ""}}},
	{"of merged windows, the one that is furthest on counts", []change{{composite,
		"		if !was[0].Finished {\n			s.Reset()\n		}\n", "		if !was[0].Finished && cell.Count > max(from[0].Count, 1) {\n			return\n		}\n"}}},
	{"a composite that finished by the end of a window stays so in one that grows", []change{{joining,
		"was.At&finishedByWindowEnd != 0 && c.Watermark < c.Window.End {", "false {"}}},
	{"a composite that finished before the end of a window goes on in one that grows", []change{{joining,
		"	if !c.FiresBeforeEnd() {", "	{"}}},
	{"a part whose turn is over has it no more in a window that grows", []change{{composite,
		"t[i].OnMerge(s, was); !s.Cell().Finished {", "t[i].OnMerge(s, was); !was[0].Finished {"}}},
	{"a window that grew past the watermark is late still", []change{{watermark,
		"if fired && c.Watermark >= c.Window.End {", "if fired {"}}},
	{"repeatedly does not start over", []change{{composite,
		"	if s.Cell().Finished {\n		s.Reset()\n	}\n", "	s.Cell().Finished = false\n"}}},
	{"the on-time pane does not end the early ones", []change{{watermark,
		"		cell.Count = 1\n		cell.Finished = t.Late == nil\n		if a != nil {", "		if a != nil {"}}},
}
