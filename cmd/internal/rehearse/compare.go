package rehearse

// A keyWindowID identifies the records that are compared as one multiset. The window is "" if it is the global one.
type keyWindowID struct{ sink, key, window string }

// A diffKind classifies a result group (one sink, key and window) whose values differ between the old and new programs.
type diffKind int

const (
	changed          diffKind = iota
	timingDependent           // the group has early or late panes
	nondeterministic          // the control run, a repeat of the old program, also differs from the old run
	numDiffKinds
)

// A sinkDiff summarizes the differences between the output that the old and the new program wrote to one sink.
type sinkDiff struct {
	keyWindowCount int
	counts         [numDiffKinds]int
	examples       [numDiffKinds][]keyWindowDiff
	// nondeterministicCount counts the (key, window) pairs whose output differs between two runs of the old program. Pairs with
	// early or late panes are not counted.
	nondeterministicCount int
}

// maxListedValues is the number of differing values that the report lists per key and window, for each of the two programs.
const maxListedValues = 5

// A keyWindowDiff holds the differences between the old and the new program's output for one key and window.
type keyWindowDiff struct {
	keyWindowID
	// values lists, for the old and the new run, up to maxListedValues values that the two runs wrote a different number of
	// times. omitted counts the differing values that are not listed.
	values  [2][]countedValue
	omitted [2]int

	differs, hasEarlyOrLate, differsFromControl bool
}

// A countedValue is a value with the number of times that it was written, minus the times that it was retracted.
type countedValue struct {
	text  string
	count int64
}

// An outputComparer compares the output of the runs. It consumes their records sorted by result group (sink, key and
// window), and then by value.
type outputComparer struct {
	sinks       map[string]*sinkDiff
	hasControl  bool
	maxExamples int

	currentDiff *keyWindowDiff // the current result group; nil before its first record
	value       string
	counts      [numRuns]int64
	// hasNetOutput is set if the old or the new run wrote a value for the current sink, key and window and did not retract it.
	hasNetOutput bool
}

func (c *outputComparer) addRecord(id keyWindowID, value string, e recordMetadata) {
	switch {
	case c.currentDiff == nil || c.currentDiff.keyWindowID != id:
		c.finishKeyWindow()
		c.currentDiff = &keyWindowDiff{keyWindowID: id}
	case c.value != value:
		c.finishValue()
	}
	c.value = value
	c.currentDiff.hasEarlyOrLate = c.currentDiff.hasEarlyOrLate || e&speculative != 0
	if e&retraction != 0 {
		c.counts[e&runMask]--
	} else {
		c.counts[e&runMask]++
	}
}

func (c *outputComparer) finishValue() {
	g, counts := c.currentDiff, c.counts
	c.counts = [numRuns]int64{}
	c.hasNetOutput = c.hasNetOutput || counts[oldRun] != 0 || counts[newRun] != 0
	g.differsFromControl = g.differsFromControl || c.hasControl && counts[oldRun] != counts[controlRun]
	if counts[oldRun] == counts[newRun] {
		return
	}
	g.differs = true
	for run := range g.values {
		switch {
		case counts[run] == 0:
		case len(g.values[run]) < maxListedValues:
			g.values[run] = append(g.values[run], countedValue{c.value, counts[run]})
		default:
			g.omitted[run]++
		}
	}
}

func (c *outputComparer) finishKeyWindow() {
	g := c.currentDiff
	if g == nil {
		return
	}
	c.finishValue()
	d := c.sinks[g.sink]
	if d == nil {
		d = new(sinkDiff)
		c.sinks[g.sink] = d
	}
	if c.hasNetOutput {
		d.keyWindowCount++
	}
	c.currentDiff, c.hasNetOutput = nil, false
	k := changed
	if g.hasEarlyOrLate {
		k = timingDependent
	} else if g.differsFromControl {
		k = nondeterministic
		d.nondeterministicCount++
	}
	if g.differs {
		if d.counts[k]++; len(d.examples[k]) < c.maxExamples {
			d.examples[k] = append(d.examples[k], *g)
		}
	}
}
