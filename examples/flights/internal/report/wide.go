package report

import (
	"cmp"
	"math"
	"slices"
)

// Dimensions of the wide-screen chart, in pixels at full size.
const (
	wideLeft  = 44.0   // axis labels
	wideYear  = 1095.0 // the days, three pixels each in a year of 365
	wideGap   = 17.0   // between the cells and the bars to their right
	wideBars  = 72.0
	wideWidth = wideLeft + wideYear + wideGap + wideBars
	wideHead  = 24.0 // labels of the worst days
	wideDaily = 80.0 // the line of the daily means
	wideRow   = 9.0  // an hour
	wideFoot  = 22.0 // month labels
	wideTop   = wideHead + wideDaily + 8
)

// drawLandscapeChart draws one airport's delay chart for wide screens. A line at the top shows the daily mean delay.
// Below the line is a heat map with a cell for every hour. Bars to the right show the mean delay by hour of
// the day.
func (g *grid) drawLandscapeChart(origin int) string {
	var c canvas
	bottom := wideTop + wideRow*float64(g.rows)
	c.printf(`<svg viewBox="0 0 %s %s" role="img" aria-label="%s">`,
		formatCoordinate(wideWidth), formatCoordinate(bottom+wideFoot), g.describeAirportChart(origin))
	g.drawMonthLabels(&c, bottom)
	g.drawDailyMeans(&c, origin)
	day := wideYear / float64(g.days)
	c.printf(`<g transform="translate(%s %s) scale(%s %s)"><use href="#cells-%d"/>`,
		formatCoordinate(wideLeft), formatCoordinate(wideTop), formatCoordinate(day), formatCoordinate(wideRow), origin)
	c.printf(`<rect class="cursor" width="1" height="1"/></g>`)
	for _, m := range g.months()[1:] {
		x := formatCoordinate(wideLeft + day*float64(m.from))
		c.printf(`<path class="cut" d="M%s %sV%s"/>`, x, formatCoordinate(wideTop), formatCoordinate(bottom))
	}
	for row := range g.rows {
		if hour := g.from + row; hour%3 == 0 {
			c.text(wideLeft-8, wideTop+wideRow*(float64(row)+.5)+4, `class="end"`, formatHour(hour))
		}
	}
	g.drawHourlyMeans(&c, origin, bottom)
	c.printf(`<rect class="hit" data-origin="%d" data-head="%s" x="%s" y="%s" width="%s" height="%s"/>`,
		origin, formatCoordinate((wideTop-wideHead)/(bottom-wideHead)),
		formatCoordinate(wideLeft), formatCoordinate(wideHead), formatCoordinate(wideYear), formatCoordinate(bottom-wideHead))
	c.printf("</svg>")
	return c.String()
}

// drawMonthLabels draws the names of the months and the lines between them.
func (g *grid) drawMonthLabels(c *canvas, bottom float64) {
	day := wideYear / float64(g.days)
	for _, m := range g.months() {
		x := wideLeft + day*float64(m.from)
		c.printf(`<path class="rule" d="M%s %sV%s"/>`, formatCoordinate(x), formatCoordinate(wideHead), formatCoordinate(bottom+6))
		if width := day * float64(m.days); width >= 30 {
			c.text(x+width/2, bottom+16, `class="mid"`, m.name)
		}
	}
}

// drawDailyMeans draws an airport's daily mean delay as a line.
func (g *grid) drawDailyMeans(c *canvas, origin int) {
	high := 0.0
	for _, days := range g.daily {
		high = math.Max(high, maxMeanDelay(days))
	}
	end, step := axisLimit(high)
	base := wideHead + wideDaily
	y := func(mean float64) float64 { return base - wideDaily*math.Max(mean, -end/20)/end }
	for tick := 0.0; tick <= end; tick += step {
		c.printf(`<path class="rule" d="M%s %sh%s"/>`, formatCoordinate(wideLeft), formatCoordinate(y(tick)), formatCoordinate(wideYear))
		c.text(wideLeft-8, y(tick)+4, `class="end"`, formatMinutes(tick, 0))
	}
	c.text(0, 12, `class="note"`, "By day, min")
	day := wideYear / float64(g.days)
	var line, area canvas
	for i := 0; i < g.days; i++ {
		if g.daily[origin][i].flights == 0 {
			continue
		}
		from := wideLeft + day*float64(i)
		line.printf("M%s %s", formatCoordinate(from), formatCoordinate(y(g.daily[origin][i].mean())))
		area.printf("M%s %s", formatCoordinate(from), formatCoordinate(base))
		for ; i < g.days && g.daily[origin][i].flights > 0; i++ {
			x, top := formatCoordinate(wideLeft+day*float64(i+1)), formatCoordinate(y(g.daily[origin][i].mean()))
			line.printf("V%sH%s", top, x)
			area.printf("V%sH%s", top, x)
		}
		area.printf("V%sz", formatCoordinate(base))
	}
	c.printf(`<path class="area" d="%s"/><path class="line" d="%s"/>`, area.String(), line.String())
	g.labelWorstDays(c, origin, y)
}

// labelWorstDays labels as many of an airport's worst days as fit.
func (g *grid) labelWorstDays(c *canvas, origin int, y func(float64) float64) {
	const maxCandidates, minSpacing = 12, 108.0
	day := wideYear / float64(g.days)
	var peaks []int
	worst := daysByMeanDelay(g.daily[origin], minFlights)
	for _, i := range worst[:min(maxCandidates, len(worst))] {
		isNear := func(other int) bool { return math.Abs(float64(i-other))*day < minSpacing }
		if !slices.ContainsFunc(peaks, isNear) {
			peaks = append(peaks, i)
		}
	}
	slices.SortFunc(peaks, cmp.Compare[int])
	for _, i := range peaks {
		mean := g.daily[origin][i].mean()
		x := wideLeft + day*(float64(i)+.5)
		c.printf(`<circle class="peak" cx="%s" cy="%s" r="2.5"/>`, formatCoordinate(x), formatCoordinate(y(mean)))
		at := min(max(x, wideLeft+40), wideLeft+wideYear-40)
		c.text(at, y(mean)-7, `class="mid note"`, g.date(i).Format("Jan 2")+" · "+formatMinutes(mean, 0)+" min")
	}
}

// drawHourlyMeans draws an airport's mean delay by hour of the day as bars.
func (g *grid) drawHourlyMeans(c *canvas, origin int, bottom float64) {
	high := 0.0
	for i := range g.hourly {
		high = math.Max(high, maxMeanDelay(g.hourly[i][:]))
	}
	end, step := axisLimit(high)
	left := wideLeft + wideYear + wideGap
	x := func(mean float64) float64 { return left + wideBars*math.Max(mean, 0)/end }
	c.text(left, wideTop-8, `class="note"`, "By hour, min")
	for tick := 0.0; tick <= end; tick += step {
		c.printf(`<path class="rule" d="M%s %sV%s"/>`, formatCoordinate(x(tick)), formatCoordinate(wideTop), formatCoordinate(bottom+4))
		if math.Mod(tick, 2*step) == 0 { // label every second tick, for lack of space
			c.text(x(tick), bottom+16, `class="mid"`, formatMinutes(tick, 0))
		}
	}
	var bars canvas
	for row := range g.rows {
		at := g.hourly[origin][g.from+row]
		if at.flights == 0 {
			continue
		}
		width := math.Max(x(at.mean())-left, .75)
		bars.printf("M%s %sh%sv%sh-%sz", formatCoordinate(left), formatCoordinate(wideTop+wideRow*float64(row)+1),
			formatCoordinate(width), formatCoordinate(wideRow-2), formatCoordinate(width))
	}
	c.printf(`<path class="bar" d="%s"/>`, bars.String())
}
