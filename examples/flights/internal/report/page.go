package report

import (
	_ "embed" // for the parts of the page
	"html/template"
	"io"
	"math"
	"strings"
	"time"
)

// minFlights is the minimum number of flights for an hour or day to be ranked.
const minFlights = 10

// tableRows is the number of rows in the tables of the worst hours and days.
const tableRows = 10

// Input holds the data for a page.
type Input struct {
	Hours []Hour // the results, in any order

	// Flight counts by lateness. If all are zero, the page omits its section on lateness.
	OnTime  int // arrived before the watermark passed their window
	Late    int // arrived within the allowed lateness and updated a result
	Dropped int // arrived after their window expired

	Cancelled int // cancelled flights, not included above

	Window   time.Duration // window size
	Bound    time.Duration // watermark lag behind the latest scheduled departure
	Lateness time.Duration // allowed lateness
}

//go:embed page.html
var pageHTML string

//go:embed page.css
var pageCSS string

//go:embed page.js
var pageJS string

var page = template.Must(template.New("page").Parse(pageHTML))

// Page writes a self-contained HTML report. The output is deterministic and independent of the order of in.Hours.
func Page(w io.Writer, in Input) error {
	hours := sortedHours(in.Hours)
	g, err := newGrid(hours)
	if err != nil {
		return err
	}
	loc, err := Zone()
	if err != nil {
		return err
	}
	best, worst := g.bestAndWorstHours()
	title, summary := g.summarizeDelays(best, worst)
	v := &templateData{
		CSS:      template.CSS(pageCSS),
		JS:       template.JS(pageJS),
		Span:     g.periodName(),
		Figures:  g.headlineFigures(in),
		Title:    title,
		Story:    summary,
		Missing:  formatCount(max(in.Dropped, 0)),
		Classes:  classes,
		Airports: g.drawAirportCharts(hours),
		Hours:    worstHours(hours, loc),
		Days:     g.worstDays(),
		Origins:  g.origins,
		Least:    minFlights,
		Stream:   newLatenessSection(in),
		Data:     g.scriptData(),
	}
	v.Partial = in.Dropped > 0 && g.all.flights == in.OnTime+in.Late
	if g.days > 0 {
		v.Sprites = template.HTML(g.drawHeatMaps())
		v.Hero = template.HTML(g.drawHeaderChart(best, worst))
		v.Tall = template.HTML(g.drawPortraitChart())
	}
	return page.Execute(w, v)
}

// templateData holds the values that the page's HTML template renders.
type templateData struct {
	CSS      template.CSS
	JS       template.JS
	Span     string
	Figures  []headlineFigure
	Title    string
	Story    string
	Partial  bool   // whether the dropped flights are missing from the hours
	Missing  string // the number of dropped flights
	Classes  []delayClass
	Airports []airportChart
	Sprites  template.HTML
	Hero     template.HTML
	Tall     template.HTML
	Hours    []hourRow
	Days     []dayRow
	Origins  []string
	Least    int
	Stream   *latenessSection
	Data     scriptData
}

// headlineFigure is a summary statistic at the top of the page, such as the number of flights.
type headlineFigure struct{ Number, Unit, Label string }

// headlineFigures returns the summary statistics for the top of the page.
func (g *grid) headlineFigures(in Input) []headlineFigure {
	windows := 0
	for _, t := range Totals(in.Hours) {
		windows += t.Hours
	}
	list := []headlineFigure{
		{formatCount(g.all.flights), "", "flights departed"},
		{formatCount(in.Cancelled), "", "never left and are left out"},
		{formatMinutes(g.all.mean(), 1), "min", "mean departure delay"},
	}
	if in.OnTime+in.Late+in.Dropped > 0 {
		// Count all departed flights, including those dropped as too late.
		list[0].Number = formatCount(in.OnTime + in.Late + in.Dropped)
	}
	windowLabel := "windows with a flight in them"
	if in.Window == time.Hour {
		windowLabel = "one-hour windows with a flight in them"
	}
	return append(list, headlineFigure{formatCount(windows), "", windowLabel})
}

// periodName returns the name of the period that the grid covers.
func (g *grid) periodName() string {
	if g.days == 0 {
		return ""
	}
	first, last := g.first, g.date(g.days-1)
	switch {
	case first.Year() == last.Year() && g.days >= 365:
		return first.Format("2006")
	case first.Equal(last):
		return first.Format("January 2, 2006")
	}
	return first.Format("January 2, 2006") + " to " + last.Format("January 2, 2006")
}

// bestAndWorstHours returns the best and worst hours of the day, among those with at least 0.5% of the flights. The results
// are equal if there is nothing to compare.
func (g *grid) bestAndWorstHours() (best, worst int) {
	best, worst = -1, -1
	for hour, c := range g.byHour {
		if c.flights == 0 || c.flights*200 < g.all.flights {
			continue
		}
		if best < 0 || c.mean() < g.byHour[best].mean() {
			best = hour
		}
		if worst < 0 || c.mean() > g.byHour[worst].mean() {
			worst = hour
		}
	}
	return best, worst
}

// summarizeDelays returns a headline and summary of how delays vary over the day.
func (g *grid) summarizeDelays(best, worst int) (title, text string) {
	title = "Departure delays by hour"
	if best == worst {
		return title, ""
	}
	if best < worst {
		title = "Delay builds up over the day"
	}
	return title, "Flights scheduled in the hour from " + formatHour(best) + " left " + describeDelay(g.byHour[best].mean()) +
		" on average, those in the hour from " + formatHour(worst) + " " + describeDelay(g.byHour[worst].mean()) + "."
}

// describeDelay describes a mean delay in words.
func describeDelay(mean float64) string {
	rounded := formatDecimal(math.Abs(mean), 1)
	switch {
	case rounded == "0.0":
		return "on schedule"
	case mean < 0:
		return rounded + " minutes early"
	}
	return rounded + " minutes late"
}

// names maps airport codes to full names.
var names = map[string]string{
	"EWR": "Newark Liberty",
	"JFK": "John F. Kennedy",
	"LGA": "LaGuardia",
}

// airportChart holds an airport's chart and heading.
type airportChart struct {
	Code, Name             string
	Flights, Mean, Longest string
	Picture                template.HTML
}

// drawAirportCharts draws the wide-screen delay chart of each airport.
func (g *grid) drawAirportCharts(hours []Hour) []airportChart {
	var list []airportChart
	for i, t := range Totals(hours) {
		list = append(list, airportChart{
			Code:    t.Origin,
			Name:    names[t.Origin],
			Flights: formatCount(t.Flights),
			Mean:    formatMinutes(t.Mean, 1),
			Longest: formatLongDelay(t.Worst),
			Picture: template.HTML(g.drawLandscapeChart(i)),
		})
	}
	return list
}

// formatLongDelay formats a long delay in hours and minutes.
func formatLongDelay(delay int) string {
	if delay < 120 {
		return formatMinutes(float64(delay), 0) + " min"
	}
	return formatCount(delay/60) + " h " + formatCount(delay%60) + " min"
}

// scriptData is the input of the page's script. For each airport it lists the delays by day and hour, as "flights mean
// worst". The mean is in tenths of a minute. An hour without flights is an empty string.
type scriptData struct {
	First   string   `json:"first"`
	Days    int      `json:"days"`
	From    int      `json:"from"`
	Rows    int      `json:"rows"`
	Origins []string `json:"origins"`
	Cells   []string `json:"cells"`
}

// scriptData converts the grid for the page's script.
func (g *grid) scriptData() scriptData {
	d := scriptData{Days: g.days, From: g.from, Rows: g.rows, Origins: []string{}, Cells: []string{}}
	if g.days > 0 {
		d.First = g.first.Format(time.DateOnly)
	}
	for o, origin := range g.origins {
		d.Origins = append(d.Origins, origin)
		cells := make([]string, 0, g.days*g.rows)
		for day := range g.days {
			for row := range g.rows {
				text := ""
				if c := g.delaysAt(o, day, row); c.flights > 0 {
					text = strings.Join([]string{
						formatDecimal(float64(c.flights), 0), formatDecimal(c.mean()*10, 0), formatDecimal(float64(c.worst), 0),
					}, " ")
				}
				cells = append(cells, text)
			}
		}
		d.Cells = append(d.Cells, strings.Join(cells, ","))
	}
	return d
}
