package report

import (
	"fmt"
	"html"
	"math"
	"strconv"
	"strings"
	"time"
)

// canvas collects the text of an SVG picture.
type canvas struct{ strings.Builder }

// f appends formatted text to the SVG document.
func (c *canvas) f(format string, args ...any) { fmt.Fprintf(c, format, args...) }

// text writes a label. It writes the attributes, such as a class, unchanged.
func (c *canvas) text(x, y float64, attributes, label string) {
	c.f(`<text x="%s" y="%s" %s>%s</text>`, num(x), num(y), attributes, html.EscapeString(label))
}

// num formats a coordinate with at most two decimals.
func num(x float64) string {
	x = math.Round(x*100) / 100
	if x == 0 {
		return "0" // not -0
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}

// sprites draws each airport's cells once, for reuse by the charts. A cell is one day wide and one hour high. The
// cells of a class form one path of horizontal strokes, and adjacent cells share a stroke.
func (g *grid) sprites() string {
	var c canvas
	for o := range g.origins {
		paths := make([]strings.Builder, len(classes))
		for row := range g.rows {
			for day := 0; day < g.days; {
				run := g.run(o, day, row)
				if at := g.at(o, day, row); at.flights > 0 {
					fmt.Fprintf(&paths[classOf(at.mean())], "M%d %dh%d", day, row, run)
				}
				day += run
			}
		}
		c.f(`<g id="cells-%d" transform="translate(0 .5)">`, o)
		for i := range paths {
			if paths[i].Len() > 0 {
				c.f(`<path class="s%d" d="%s"/>`, i, paths[i].String())
			}
		}
		c.f("</g>\n")
	}
	return c.String()
}

// run returns the number of consecutive days, starting at day, that have the same class in the given row.
func (g *grid) run(origin, day, row int) int {
	look := func(day int) int {
		if at := g.at(origin, day, row); at.flights > 0 {
			return classOf(at.mean())
		}
		return -1
	}
	n := 1
	for day+n < g.days && look(day+n) == look(day) {
		n++
	}
	return n
}

// ceiling returns a round axis limit that is at least x, and the tick interval.
func ceiling(x float64) (end, step float64) {
	for _, step := range []float64{5, 10, 15, 30, 60, 120, 240} {
		if 4*step >= x {
			return math.Max(1, math.Ceil(x/step)) * step, step
		}
	}
	step = math.Ceil(x/1440) * 360
	return 4 * step, step
}

// highest returns the largest mean of the cells, but at least zero.
func highest(cells []cell) float64 {
	high := 0.0
	for _, c := range cells {
		high = math.Max(high, c.mean())
	}
	return high
}

// clock formats an hour of the day.
func clock(hour int) string {
	if hour == 12 {
		return "noon"
	}
	return time.Date(2000, 1, 1, hour, 0, 0, 0, time.UTC).Format("3 pm")
}

// minutes formats a delay with a typographic minus sign.
func minutes(x float64, n int) string {
	return strings.Replace(decimals(x, n), "-", "−", 1)
}

// count formats a number with commas between the thousands.
func count(n int) string {
	digits := strconv.Itoa(n)
	sign := ""
	if n < 0 {
		sign, digits = "−", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return sign + digits
}
