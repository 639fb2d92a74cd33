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

// printf appends formatted text to the SVG document.
func (c *canvas) printf(format string, args ...any) { fmt.Fprintf(c, format, args...) }

// text writes a label. It writes the attributes, such as a class, unchanged.
func (c *canvas) text(x, y float64, attributes, label string) {
	c.printf(`<text x="%s" y="%s" %s>%s</text>`, formatCoordinate(x), formatCoordinate(y), attributes, html.EscapeString(label))
}

// formatCoordinate formats a coordinate with at most two decimals.
func formatCoordinate(x float64) string {
	x = math.Round(x*100) / 100
	if x == 0 {
		return "0" // not -0
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}

// drawHeatMaps draws each airport's heat map once, for reuse by the charts. A cell is one day wide and one hour high.
// The cells of one colour form one path of horizontal strokes, and adjacent cells share a stroke.
func (g *grid) drawHeatMaps() string {
	var c canvas
	for o := range g.origins {
		paths := make([]strings.Builder, len(classes))
		for row := range g.rows {
			for day := 0; day < g.days; {
				runLength := g.countDaysWithSameDelayClass(o, day, row)
				if at := g.delaysAt(o, day, row); at.flights > 0 {
					fmt.Fprintf(&paths[delayClassOf(at.mean())], "M%d %dh%d", day, row, runLength)
				}
				day += runLength
			}
		}
		c.printf(`<g id="cells-%d" transform="translate(0 .5)">`, o)
		for i := range paths {
			if paths[i].Len() > 0 {
				c.printf(`<path class="s%d" d="%s"/>`, i, paths[i].String())
			}
		}
		c.printf("</g>\n")
	}
	return c.String()
}

// countDaysWithSameDelayClass returns the number of consecutive days, starting at day, with the same colour in a heat map row.
func (g *grid) countDaysWithSameDelayClass(origin, day, row int) int {
	classOf := func(day int) int {
		if at := g.delaysAt(origin, day, row); at.flights > 0 {
			return delayClassOf(at.mean())
		}
		return -1
	}
	n := 1
	for day+n < g.days && classOf(day+n) == classOf(day) {
		n++
	}
	return n
}

// axisLimit returns a round axis limit that is at least x, and the tick interval.
func axisLimit(x float64) (end, step float64) {
	for _, step := range []float64{5, 10, 15, 30, 60, 120, 240} {
		if 4*step >= x {
			return math.Max(1, math.Ceil(x/step)) * step, step
		}
	}
	step = math.Ceil(x/1440) * 360
	return 4 * step, step
}

// maxMeanDelay returns the largest mean of the cells, but at least zero.
func maxMeanDelay(cells []delaySummary) float64 {
	high := 0.0
	for _, c := range cells {
		high = math.Max(high, c.mean())
	}
	return high
}

// formatHour formats an hour of the day.
func formatHour(hour int) string {
	if hour == 12 {
		return "noon"
	}
	return time.Date(2000, 1, 1, hour, 0, 0, 0, time.UTC).Format("3 pm")
}

// formatMinutes formats a delay with a typographic minus sign.
func formatMinutes(x float64, n int) string {
	return strings.Replace(formatDecimal(x, n), "-", "−", 1)
}

// formatCount formats a number with commas between the thousands.
func formatCount(n int) string {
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
