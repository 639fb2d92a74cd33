package rehearse

// A keyWindowID identifies the records that are compared as one multiset. The window is "" if it is the global one.
type keyWindowID struct{ sink, key, window string }

// A diffKind classifies a result group (one sink, key and window) whose values differ between the old and new programs.
type diffKind int

const (
	changed          diffKind = iota
	timingDependent           // the group has early or late panes
	nondeterministic          // the control run, a repeat of the old program, also differs from the old run
	numKinds
)

// A sinkDiff summarizes the differences between the output that the old and the new program wrote to one sink.
type sinkDiff struct {
	groups   int
	counts   [numKinds]int
	examples [numKinds][]keyWindowDiff
	// unrepeatable counts the (key, window) pairs whose output differs between two runs of the old program. Pairs with
	// early or late panes are not counted.
	unrepeatable int
}

// maxValues is the number of differing values that the report lists per key and window, for each of the two programs.
const maxValues = 5

// A keyWindowDiff holds the differences between the old and the new program's output for one key and window.
type keyWindowDiff struct {
	keyWindowID
	// values lists, for the old and the new run, up to maxValues values that the two runs wrote a different number of
	// times. omitted counts the differing values that are not listed.
	values  [2][]countedValue
	omitted [2]int

	differs, speculative, unrepeatable bool
}

// A countedValue is a value with the number of times that it was written, minus the times that it was retracted.
type countedValue struct {
	text  string
	count int64
}

// An outputComparer compares the output of the runs. It consumes their records sorted by result group (sink, key and
// window), and then by value.
type outputComparer struct {
	sinks      map[string]*sinkDiff
	hasControl bool
	show       int

	group  *keyWindowDiff // the current result group; nil before its first record
	value  string
	counts [numRuns]int64
	// written is set if the old or the new run wrote a value for the current sink, key and window and did not retract it.
	written bool
}

func (c *outputComparer) addRecord(id keyWindowID, value string, e recordMetadata) {
	switch {
	case c.group == nil || c.group.keyWindowID != id:
		c.finishKeyWindow()
		c.group = &keyWindowDiff{keyWindowID: id}
	case c.value != value:
		c.finishValue()
	}
	c.value = value
	c.group.speculative = c.group.speculative || e&speculative != 0
	if e&retraction != 0 {
		c.counts[e&runMask]--
	} else {
		c.counts[e&runMask]++
	}
}

func (c *outputComparer) finishValue() {
	g, counts := c.group, c.counts
	c.counts = [numRuns]int64{}
	c.written = c.written || counts[oldRun] != 0 || counts[newRun] != 0
	g.unrepeatable = g.unrepeatable || c.hasControl && counts[oldRun] != counts[controlRun]
	if counts[oldRun] == counts[newRun] {
		return
	}
	g.differs = true
	for run := range g.values {
		switch {
		case counts[run] == 0:
		case len(g.values[run]) < maxValues:
			g.values[run] = append(g.values[run], countedValue{c.value, counts[run]})
		default:
			g.omitted[run]++
		}
	}
}

func (c *outputComparer) finishKeyWindow() {
	g := c.group
	if g == nil {
		return
	}
	c.finishValue()
	d := c.sinks[g.sink]
	if d == nil {
		d = new(sinkDiff)
		c.sinks[g.sink] = d
	}
	if c.written {
		d.groups++
	}
	c.group, c.written = nil, false
	k := changed
	if g.speculative {
		k = timingDependent
	} else if g.unrepeatable {
		k = nondeterministic
		d.unrepeatable++
	}
	if g.differs {
		if d.counts[k]++; len(d.examples[k]) < c.show {
			d.examples[k] = append(d.examples[k], *g)
		}
	}
}
