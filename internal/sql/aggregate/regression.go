package aggregate

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file has the statistics of two variables. Their arguments are y and x, in that order.

// moments has the means of the variables, and the sums of the products of their deviations. It is a stored format.
type moments struct{ MeanX, MeanY, XX, YY, XY float64 }

func (m *moments) appendTo(b []byte) ([]byte, error) { return binary.Append(b, binary.LittleEndian, m) }

// momentsOf returns the moments that a slot has. It does not modify the slot.
func momentsOf(s *Slot) *moments {
	if m, ok := s.More.Custom.live.(*moments); ok {
		return m
	}
	m := new(moments)
	if encoded := s.More.Custom.encoded; len(encoded) > 0 {
		if _, err := binary.Decode(encoded, binary.LittleEndian, m); err != nil {
			value.Fail("restoring the state of a regression: %v", err)
		}
	}
	return m
}

// addMoments adds the moments of n rows to a slot, by the formulas of Chan, Golub and LeVeque.
func addMoments(s *Slot, from moments, n int64) {
	s.more()
	m := momentsOf(s)
	s.More.Custom = customState{live: m}

	before := *m
	dx := from.MeanX - m.MeanX
	dy := from.MeanY - m.MeanY
	share := float64(n) / float64(s.Count+n)
	weight := share * float64(s.Count)
	m.XX += from.XX + dx*weight*dx
	m.YY += from.YY + dy*weight*dy
	m.XY += from.XY + dx*weight*dy
	m.MeanX += dx * share
	m.MeanY += dy * share

	checkOverflow(value.Double, m.XX, before.XX, before.MeanX, from.XX, from.MeanX)
	checkOverflow(value.Double, m.YY, before.YY, before.MeanY, from.YY, from.MeanY)
}

// regressions has each function. Its result is NULL unless it is defined.
var regressions = map[string]func(m *moments, n float64) (result float64, defined bool){
	"covar_pop":      func(m *moments, n float64) (float64, bool) { return m.XY / n, true },
	"covar_samp":     func(m *moments, n float64) (float64, bool) { return m.XY / (n - 1), n > 1 },
	"corr":           func(m *moments, _ float64) (float64, bool) { return m.correlation(), m.XX != 0 && m.YY != 0 },
	"regr_slope":     func(m *moments, _ float64) (float64, bool) { return m.XY / m.XX, m.XX != 0 },
	"regr_intercept": func(m *moments, _ float64) (float64, bool) { return m.MeanY - m.MeanX*m.XY/m.XX, m.XX != 0 },
	"regr_r2": func(m *moments, _ float64) (float64, bool) {
		if m.YY == 0 {
			return 1, m.XX != 0
		}
		return m.correlation() * m.correlation(), m.XX != 0
	},
}

func (m *moments) correlation() float64 {
	// One root is more accurate than two, unless the product overflows or underflows.
	root := math.Sqrt(m.XX * m.YY)
	if root == 0 || math.IsInf(root, 0) {
		root = math.Sqrt(m.XX) * math.Sqrt(m.YY)
	}
	return max(-1, min(m.XY/root, 1))
}

func (c *Call) defineRegression(ch *expr.Checker, r Request) {
	r.wantArguments(2)
	role := "an argument of " + r.Name
	c.Type = value.Double.Type()
	c.pack(r, []*expr.Expr{ch.Coerce(r.Args[0], value.Double, role), ch.Coerce(r.Args[1], value.Double, role)}, skipsAnyNull)
	c.fold = func(s *Slot, v value.Value, times int64) {
		pair := value.Row(v.S)
		addMoments(s, moments{MeanY: pair.Word(0).Float(), MeanX: pair.Word(1).Float()}, times)
	}
	c.merge = func(s, from *Slot) { addMoments(s, *momentsOf(from), from.Count) }
	compute := regressions[r.Name]
	c.result = func(s *Slot) value.Value {
		result, defined := compute(momentsOf(s), float64(s.Count))
		if !defined {
			return value.Null
		}
		return value.OfFloat(result)
	}
}
