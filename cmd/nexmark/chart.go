package main

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// A chartBar represents the measurements of one runner on one query.
type chartBar struct {
	query, runner string
	rates         []float64 // million events per CPU-second, one per measurement
}

func newChartBar(runner string, runs reports) chartBar {
	b := chartBar{query: string(runs[0].Query), runner: runner}
	for _, r := range runs {
		b.rates = append(b.rates, r.EventsPerCPUSecond/1e6)
	}
	return b
}

func (rs reports) bars() [][]chartBar { return [][]chartBar{{newChartBar(rs[0].Runner, rs)}} }

func (c comparison) bars() [][]chartBar {
	var byRunner [2]reports
	for i, r := range c.Runs {
		byRunner[i%2] = append(byRunner[i%2], r)
	}
	return [][]chartBar{{newChartBar(c.Runner, byRunner[0]), newChartBar(c.Compare, byRunner[1])}}
}

func (s suiteResults) bars() (groups [][]chartBar) {
	for _, out := range s.outcomes {
		groups = append(groups, out.bars()...)
	}
	return groups
}

// checkChartPath validates the -picture path, so that a wrong path is reported before the long measurements.
func (o options) checkChartPath() error {
	if o.chartPath == "" {
		return nil
	}
	if !strings.EqualFold(filepath.Ext(o.chartPath), ".svg") {
		return fmt.Errorf("-picture: %q, allowed: a name that ends in .svg", o.chartPath)
	}
	if info, err := os.Stat(filepath.Dir(o.chartPath)); err != nil || !info.IsDir() {
		return fmt.Errorf("-picture: directory %q does not exist", filepath.Dir(o.chartPath))
	}
	return nil
}

func (o options) writeChart(out printableResult) error {
	setting := fmt.Sprintf("-events %d -parallelism %d -state %s", o.config.Events, o.config.Parallelism, o.stateBackend)
	if o.stateBackend == "pebble" {
		setting += fmt.Sprint(" -checkpoint ", o.config.CheckpointEvery)
	}
	if o.source != "generator" {
		setting += " -source " + o.source
	}
	setting += fmt.Sprintf("; %s, %s/%s", runtime.Version(), runtime.GOOS, runtime.GOARCH)
	if err := os.WriteFile(o.chartPath, drawChart(out.bars(), setting), 0o666); err != nil {
		return fmt.Errorf("-picture: %w", err)
	}
	return nil
}

// Chart dimensions, in pixels.
const (
	chartWidth = 760
	margin     = 16
	barsLeft   = 72
	barsTop    = 100
	longestBar = 620
	barHeight  = 14
	barStep    = 16 // distance between adjacent bars of the same query
	queryGap   = 10
)

// The chart has its own background, so it is readable on any page, even if the viewer ignores the dark color scheme.
const chartStyle = `<style>
.ground { fill: #ffffff } text { fill: #1f2328 } line { stroke: #1f2328 } .runner0 { fill: #4c9be8 } .runner1 { fill: #e69f00 }
@media (prefers-color-scheme: dark) { .ground { fill: #0d1117 } text { fill: #e6edf3 } line { stroke: #e6edf3 } .runner0 { fill: #1f6feb } .runner1 { fill: #b87400 } }
</style>
`

// drawChart returns an SVG document. Each group holds the bars of one query, and all groups must list the same runners in
// the same order.
func drawChart(groups [][]chartBar, setting string) []byte {
	const title = "Million events per CPU-second"
	var svg bytes.Buffer
	groupHeight := len(groups[0])*barStep + queryGap
	height := barsTop + len(groups)*groupHeight + margin - queryGap
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img" font-family="sans-serif" font-size="12">`+"\n", chartWidth, height)
	fmt.Fprintf(&svg, "<title>%s</title>\n%s", title, chartStyle)
	fmt.Fprintf(&svg, `<rect class="ground" width="%d" height="%d" rx="6"/>`+"\n", chartWidth, height)
	fmt.Fprintf(&svg, `<text x="%d" y="28" font-size="16" font-weight="bold">%s</text>`+"\n", margin, title)
	drawText(&svg, margin, 46, setting)
	if runs := len(groups[0][0].rates); runs > 1 {
		drawText(&svg, margin, 62, fmt.Sprintf("A bar is the median of %d runs. Its line goes from the slowest to the fastest.", runs))
	} else {
		drawText(&svg, margin, 62, "A bar is one run.")
	}
	for i, b := range groups[0] {
		x := barsLeft + i*longestBar/3
		fmt.Fprintf(&svg, `<rect class="runner%d" x="%d" y="74" width="%d" height="%[3]d"/>`+"\n", i, x, barHeight)
		drawText(&svg, float64(x+barHeight+6), 85, b.runner)
	}
	fastest := 0.0
	for _, b := range slices.Concat(groups...) {
		fastest = max(fastest, slices.Max(b.rates))
	}
	scale := 0.0 // a rate is 0 if the clock did not advance
	if fastest > 0 {
		scale = longestBar / fastest
	}
	for g, group := range groups {
		top := barsTop + g*groupHeight
		drawText(&svg, margin, top+len(group)*barStep/2+3, group[0].query)
		for i, b := range group {
			b.draw(&svg, i, top+i*barStep, scale)
		}
	}
	svg.WriteString("</svg>\n")
	return svg.Bytes()
}

func (b chartBar) draw(svg *bytes.Buffer, runner, y int, scale float64) {
	middle, left, right := median(b.rates), barsLeft+slices.Min(b.rates)*scale, barsLeft+slices.Max(b.rates)*scale
	fmt.Fprintf(svg, `<rect class="runner%d" x="%d" y="%d" width="%.1f" height="%d"/>`+"\n", runner, barsLeft, y, middle*scale, barHeight)
	if len(b.rates) > 1 {
		fmt.Fprintf(svg, `<line x1="%.1f" x2="%.1f" y1="%d" y2="%[3]d"/>`+"\n", left, right, y+barHeight/2)
	}
	drawText(svg, right+6, y+barHeight-3, formatThreeDigits(middle))
}

func drawText(svg *bytes.Buffer, x float64, y int, text string) {
	fmt.Fprintf(svg, `<text x="%.1f" y="%d">`, x, y)
	xml.EscapeText(svg, []byte(text)) // writing to a bytes.Buffer cannot fail
	svg.WriteString("</text>\n")
}

// formatThreeDigits formats v with at least three significant digits and no exponent. A fixed number of decimals would
// not work, because the results of different runners can differ by a factor of a thousand.
func formatThreeDigits(v float64) string {
	if v <= 0 {
		return "0"
	}
	return fmt.Sprintf("%.*f", max(0, 2-int(math.Floor(math.Log10(v)))), v)
}
