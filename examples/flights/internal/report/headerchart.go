package report

import "html"

// Dimensions of the header chart, in pixels at full size.
const (
	heroLeft   = 30.0 // axis labels
	heroWidth  = 560.0
	heroTop    = 30.0
	heroBars   = 150.0
	heroHeight = heroTop + heroBars + 24
)

// drawHeaderChart draws the header chart: the mean delay by hour of the day, over all airports. It labels the best and worst
// hours.
func (g *grid) drawHeaderChart(best, worst int) string {
	var c canvas
	c.printf(`<svg viewBox="0 0 %s %s" role="img" aria-label="%s">`, formatCoordinate(heroWidth), formatCoordinate(heroHeight),
		html.EscapeString(g.headerChartDescription()))
	end, step := axisLimit(maxMeanDelay(g.byHour[:]))
	y := func(mean float64) float64 { return heroTop + heroBars - heroBars*max(mean, 0)/end }
	c.text(0, 11, `class="note"`, "Mean delay by scheduled hour, min")
	for tick := 0.0; tick <= end; tick += step {
		c.printf(`<path class="rule" d="M%s %sH%s"/>`, formatCoordinate(heroLeft), formatCoordinate(y(tick)), formatCoordinate(heroWidth))
		c.text(heroLeft-8, y(tick)+4, `class="end"`, formatMinutes(tick, 0))
	}
	width := (heroWidth - heroLeft) / float64(g.rows)
	var bars canvas
	for row := range g.rows {
		hour := g.from + row
		left := heroLeft + width*float64(row)
		if hour%3 == 0 {
			c.text(left+width/2, heroTop+heroBars+17, `class="mid"`, formatHour(hour))
		}
		if g.byHour[hour].flights == 0 {
			continue
		}
		top := y(g.byHour[hour].mean())
		bars.printf("M%s %sV%sh%sV%sz", formatCoordinate(left+1.5), formatCoordinate(heroTop+heroBars), formatCoordinate(min(top, heroTop+heroBars-1)),
			formatCoordinate(width-3), formatCoordinate(heroTop+heroBars))
		if hour == best || hour == worst {
			c.text(left+width/2, top-6, `class="mid note"`, formatMinutes(g.byHour[hour].mean(), 1))
		}
	}
	c.printf(`<path class="bar" d="%s"/></svg>`, bars.String())
	return c.String()
}

// headerChartDescription returns the header chart's accessible description.
func (g *grid) headerChartDescription() string {
	text := "Mean departure delay in minutes by scheduled hour:"
	for hour, c := range g.byHour {
		if c.flights > 0 {
			text += " " + formatHour(hour) + " " + formatMinutes(c.mean(), 1) + ","
		}
	}
	return text[:len(text)-1]
}
