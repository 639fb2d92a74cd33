package jsondecode

import (
	"bytes"
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/internal/timetext"
)

// This file has the checks of a [FieldMonitor] on fields that have occurred.

// maxFollowUps limits the records that are observed because the previous one lacked a field. Otherwise fields that
// alternate would prevent sampling.
const maxFollowUps = 10_000

// A fieldWatch is the state of those checks for one field.
type fieldWatch struct {
	// epochLayout is the layout of a Unix time whose unit has not been checked, or "".
	epochLayout string
	// isExpected is set for a required field of an unbounded input, until it is reported or turns out to be optional.
	isExpected bool
	// lastSeen is the number of the last observed object with the field.
	lastSeen int
}

func (m *FieldMonitor) newWatch(f *Field) fieldWatch {
	w := fieldWatch{isExpected: !f.Optional && !m.bounded}
	if layout := cmp.Or(f.Layout, m.decoder.opts.Times.Layout); f.isTime && strings.HasPrefix(layout, "unix") {
		w.epochLayout = layout
		m.uncheckedUnitCount++
	}
	return w
}

// watchValue notes that the current object has a field.
func (m *FieldMonitor) watchValue(ctx context.Context, s *structStats, field int, value []byte) {
	w := &s.watches[field]
	if w.lastSeen == 0 && s.objectCount > 1 { // the first object lacked it, so it is optional
		w.isExpected = false
	}
	w.lastSeen = s.objectCount

	if w.epochLayout == "" {
		return
	}
	number, err := strconv.ParseFloat(string(bytes.Trim(value, `"`)), 64)
	if err != nil || number == 0 {
		return
	}
	if layout := timetext.LikelierLayout(w.epochLayout, number); layout != "" {
		m.report(ctx, warncode.InputMisread, s, field).Warn(timetext.WrongUnitWarning, "field", s.path+s.Fields[field].Name, "to do", "use the layout "+layout)
	}
	w.epochLayout = ""
	m.uncheckedUnitCount--
}

// watchAbsences warns of the fields that earlier objects had, and that the latest ones lack.
func (m *FieldMonitor) watchAbsences(ctx context.Context, s *structStats) {
	for i := range s.watches {
		w := &s.watches[i]
		switch absences := s.objectCount - w.lastSeen; {
		case !w.isExpected || w.lastSeen == 0 || absences == 0:
		case absences < unboundedReportThreshold:
			m.followUps++
			m.lacksExpectedField = m.followUps <= maxFollowUps
		default:
			w.isExpected = false
			m.report(ctx, warncode.ValueMissing, s, i).Warn("JSON records no longer contain this field, so it is zero", "field", s.path+s.Fields[i].Name,
				"to do", "check whether the sender has renamed it, or add omitempty to its tag if it is optional")
		}
	}
}
