package report

import (
	"cmp"
	"slices"
	"time"
	_ "time/tzdata" // so that every machine knows the local time of New York
)

// zone is the time zone of the airports.
const zone = "America/New_York"

// Zone returns the time zone of the airports. Times on the page are in this zone.
func Zone() (*time.Location, error) { return time.LoadLocation(zone) }

// delaySummary summarizes the delays of a set of flights, such as those of one airport in one hour.
type delaySummary struct {
	flights int
	sum     float64 // total delay in minutes
	worst   int
}

// add adds the flights and delays of o to c.
func (c *delaySummary) add(o delaySummary) {
	if o.flights == 0 {
		return
	}
	if c.flights == 0 || o.worst > c.worst {
		c.worst = o.worst
	}
	c.flights += o.flights
	c.sum += o.sum
}

// mean returns the mean delay in minutes, or zero if there are no flights.
func (c delaySummary) mean() float64 {
	if c.flights == 0 {
		return 0
	}
	return c.sum / float64(c.flights)
}

// grid holds the delays by airport, local day and local hour.
type grid struct {
	origins []string
	first   time.Time          // the first day, as midnight UTC of the same date
	days    int                // number of days from the first to the last
	from    int                // earliest hour of the day
	rows    int                // number of hours of the day, from the earliest to the latest
	cells   [][]delaySummary   // by origin, then day*24 + hour
	year    []delaySummary     // by origin
	daily   [][]delaySummary   // by origin, then day
	hourly  [][24]delaySummary // by origin, then hour of the day
	byDay   []delaySummary     // all airports, by day
	byHour  [24]delaySummary   // all airports, by hour of the day
	all     delaySummary
}

// newGrid groups the hours by local time. Hours must be sorted.
func newGrid(hours []Hour) (*grid, error) {
	loc, err := Zone()
	if err != nil {
		return nil, err
	}
	g := &grid{}
	if len(hours) == 0 {
		return g, nil
	}
	last := time.Time{}
	earliest, latest := 23, 0
	for _, h := range hours {
		if i, found := slices.BinarySearch(g.origins, h.Origin); !found {
			g.origins = slices.Insert(g.origins, i, h.Origin)
		}
		day, hour := localDateAndHour(h.Start, loc)
		if g.first.IsZero() || day.Before(g.first) {
			g.first = day
		}
		if day.After(last) {
			last = day
		}
		earliest, latest = min(earliest, hour), max(latest, hour)
	}
	g.from, g.rows = earliest, latest-earliest+1
	g.days = g.dayIndex(last) + 1
	g.aggregateDelays(hours, loc)
	return g, nil
}

// aggregateDelays aggregates the delays by airport, by day and by hour of the day.
func (g *grid) aggregateDelays(hours []Hour, loc *time.Location) {
	n := len(g.origins)
	g.cells = make([][]delaySummary, n)
	g.daily = make([][]delaySummary, n)
	for i := range g.origins {
		g.cells[i] = make([]delaySummary, g.days*24)
		g.daily[i] = make([]delaySummary, g.days)
	}
	g.year = make([]delaySummary, n)
	g.hourly = make([][24]delaySummary, n)
	g.byDay = make([]delaySummary, g.days)
	for _, h := range hours {
		o, _ := slices.BinarySearch(g.origins, h.Origin)
		date, hour := localDateAndHour(h.Start, loc)
		day := g.dayIndex(date)
		c := delaySummary{flights: h.Flights, sum: h.Mean * float64(h.Flights), worst: h.Worst}
		for _, to := range []*delaySummary{
			&g.cells[o][day*24+hour], &g.year[o], &g.daily[o][day], &g.hourly[o][hour],
			&g.byDay[day], &g.byHour[hour], &g.all,
		} {
			to.add(c)
		}
	}
}

// localDateAndHour returns the local date of t, as midnight UTC, and the local hour of the day.
func localDateAndHour(t time.Time, loc *time.Location) (day time.Time, hour int) {
	t = t.In(loc)
	y, m, d := t.Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.UTC), t.Hour()
}

// dayIndex returns the number of a day, counted from the first.
func (g *grid) dayIndex(day time.Time) int { return int(day.Sub(g.first) / (24 * time.Hour)) }

// date returns the day with this number.
func (g *grid) date(day int) time.Time { return g.first.AddDate(0, 0, day) }

// delaysAt returns the delays of an airport in one hour of one day. The row argument is that hour's row in the
// heat map, where row 0 is the earliest hour with flights.
func (g *grid) delaysAt(origin, day, row int) delaySummary { return g.cells[origin][day*24+g.from+row] }

// daysByMeanDelay returns the numbers of the days that have at least minFlights flights, ordered
// by mean delay, largest first.
func daysByMeanDelay(days []delaySummary, minFlights int) []int {
	var order []int
	for i, c := range days {
		if c.flights >= max(minFlights, 1) {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(days[b].mean(), days[a].mean())
	})
	return order
}

// month is the range of grid days in one calendar month.
type month struct {
	name string
	from int // its first day
	days int
}

// months splits the days of the grid by month.
func (g *grid) months() []month {
	var list []month
	for day := range g.days {
		name := g.date(day).Format("Jan")
		if n := len(list); n > 0 && list[n-1].name == name {
			list[n-1].days++
			continue
		}
		list = append(list, month{name, day, 1})
	}
	return list
}

// A delayClass is a range of mean delays that the heat map draws in the same colour.
type delayClass struct {
	Below float64 // exclusive upper bound, in minutes
	Label string
}

// classes are ordered by delay. The last has no upper bound.
var classes = []delayClass{
	{0, "early"},
	{5, "0–5"},
	{15, "5–15"},
	{30, "15–30"},
	{45, "30–45"},
	{60, "45–60"},
	{120, "60–120"},
	{0, "120 and more"},
}

// delayClassOf returns the index of the class that contains a mean delay.
func delayClassOf(mean float64) int {
	last := len(classes) - 1
	for i, c := range classes[:last] {
		if mean < c.Below {
			return i
		}
	}
	return last
}
