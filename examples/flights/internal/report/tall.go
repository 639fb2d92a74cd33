package report

import (
	"html"
	"math"
)

// Dimensions of the narrow-screen chart, in pixels at full size.
const (
	tallWidth = 360.0
	tallLeft  = 32.0   // month labels
	tallGap   = 10.0   // between the airports
	tallYear  = 1095.0 // the days, three pixels each in a year of 365
	tallBars  = 44.0   // hourly bars
	tallTop   = 20 + tallBars + 20
)

// drawPortraitChart draws the delay charts of all airports side by side, for narrow screens. Days run from top to bottom.
func (g *grid) drawPortraitChart() string {
	var c canvas
	n := float64(len(g.origins))
	width := (tallWidth - tallLeft - tallGap*(n-1)) / n
	c.printf(`<svg viewBox="0 0 %s %s" role="img" aria-label="%s">`, formatCoordinate(tallWidth), formatCoordinate(tallTop+tallYear),
		"Mean departure delay of every hour by airport, days downwards, hours of the day to the right")
	day := tallYear / float64(g.days)
	for _, m := range g.months() {
		y := tallTop + day*float64(m.from)
		c.printf(`<path class="rule" d="M0 %sH%s"/>`, formatCoordinate(y), formatCoordinate(tallWidth))
		if day*float64(m.days) >= 14 {
			c.text(0, y+13, "", m.name)
		}
	}
	for o := range g.origins {
		left := tallLeft + (width+tallGap)*float64(o)
		g.drawAirportPortraitChart(&c, o, left, width)
	}
	for _, m := range g.months()[1:] {
		y := formatCoordinate(tallTop + day*float64(m.from))
		c.printf(`<path class="cut" d="M%s %sH%s"/>`, formatCoordinate(tallLeft), y, formatCoordinate(tallWidth))
	}
	c.printf("</svg>")
	return c.String()
}

// drawAirportPortraitChart draws one airport's column of the narrow-screen chart, starting at the x coordinate left.
func (g *grid) drawAirportPortraitChart(c *canvas, origin int, left, width float64) {
	hour := width / float64(g.rows)
	high := 0.0
	for i := range g.hourly {
		high = math.Max(high, maxMeanDelay(g.hourly[i][:]))
	}
	end, _ := axisLimit(high)
	c.text(left, 13, `class="name"`, g.origins[origin])
	base := 20 + tallBars
	var bars canvas
	for row := range g.rows {
		at := g.hourly[origin][g.from+row]
		if at.flights == 0 {
			continue
		}
		height := math.Max(tallBars*at.mean()/end, .75)
		bars.printf("M%s %sv-%sh%sv%sz", formatCoordinate(left+hour*float64(row)+.5), formatCoordinate(base),
			formatCoordinate(height), formatCoordinate(hour-1), formatCoordinate(height))
	}
	c.printf(`<path class="bar" d="%s"/>`, bars.String())
	for row := range g.rows {
		switch g.from + row {
		case 6, 12, 18:
			c.text(left+hour*(float64(row)+.5), base+14, `class="mid tiny"`, formatHour(g.from+row))
		}
	}
	day := tallYear / float64(g.days)
	// Days run vertically here, so transpose the cells.
	c.printf(`<g transform="matrix(0 %s %s 0 %s %s)"><use href="#cells-%d"/>`,
		formatCoordinate(day), formatCoordinate(hour), formatCoordinate(left), formatCoordinate(tallTop), origin)
	c.printf(`<rect class="cursor" width="1" height="1"/></g>`)
	c.printf(`<rect class="hit" data-origin="%d" data-tall="1" x="%s" y="%s" width="%s" height="%s"/>`,
		origin, formatCoordinate(left), formatCoordinate(tallTop), formatCoordinate(width), formatCoordinate(tallYear))
}

// describeAirportChart returns the accessible description of an airport's chart.
func (g *grid) describeAirportChart(origin int) string {
	year := g.year[origin]
	text := "Mean departure delay at " + g.origins[origin] + " by day and hour; over all " +
		formatCount(year.flights) + " flights it is " + formatMinutes(year.mean(), 1) + " minutes"
	if days := daysByMeanDelay(g.daily[origin], minFlights); len(days) > 0 {
		text += "; the worst day is " + g.date(days[0]).Format("January 2") + " with " +
			formatMinutes(g.daily[origin][days[0]].mean(), 0)
	}
	return html.EscapeString(text)
}
