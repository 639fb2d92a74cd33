package streamtest

import "github.com/millrace/millrace/model"

// paneConstraints holds the optional properties of an expected pane, in addition to its window, timing and values.
type paneConstraints struct {
	index, nonSpeculativeIndex *int64
	isFirst, isLast            *bool
	retracted                  bool
	step                       *int
	stepName                   string // name of a script step; resolved to the step number once the script is known
	timestamp                  *model.Timestamp
}

// clone returns a copy of d, or empty constraints if d is nil.
func (d *paneConstraints) clone() *paneConstraints {
	var copied paneConstraints
	if d != nil {
		copied = *d
	}
	return &copied
}

// withIndex and the similar methods below return a copy of d with one more constraint. They are not inlined, because
// they would then be compiled four times for each instantiation of Pane.

//go:noinline
func (d *paneConstraints) withIndex(i int64) *paneConstraints {
	d = d.clone()
	d.index = &i
	return d
}

//go:noinline
func (d *paneConstraints) withNonSpeculative(i int64) *paneConstraints {
	d = d.clone()
	d.nonSpeculativeIndex = &i
	return d
}

//go:noinline
func (d *paneConstraints) withFirst(is bool) *paneConstraints {
	d = d.clone()
	d.isFirst = &is
	return d
}

//go:noinline
func (d *paneConstraints) withLast(is bool) *paneConstraints {
	d = d.clone()
	d.isLast = &is
	return d
}

//go:noinline
func (d *paneConstraints) withRetraction() *paneConstraints {
	d = d.clone()
	d.retracted = true
	return d
}

//go:noinline
func (d *paneConstraints) withTimestamp(at model.Timestamp) *paneConstraints {
	d = d.clone()
	d.timestamp = &at
	return d
}

//go:noinline
func (d *paneConstraints) withStep(n int) *paneConstraints {
	d = d.clone()
	d.step, d.stepName = &n, ""
	return d
}

//go:noinline
func (d *paneConstraints) withStepNamed(name string) *paneConstraints {
	d = d.clone()
	d.step, d.stepName = nil, name
	return d
}
