package report

import (
	"fmt"
	"time"
)

// hourRow is a row of the table of the worst hours.
type hourRow struct {
	Day, Clock, Origin, Flights, Mean, Worst string
	Share                                    string // bar width, in percent
	Class                                    int
}

// worstHours returns the hours with the largest mean delays, in local time.
func worstHours(hours []Hour, loc *time.Location) []hourRow {
	var rows []hourRow
	worst := Worst(hours, minFlights, tableRows)
	for _, h := range worst {
		at := h.Start.In(loc)
		rows = append(rows, hourRow{
			Day:     at.Format("Mon, Jan 2"),
			Clock:   formatTimeRange(at, h.End.In(loc)),
			Origin:  h.Origin,
			Flights: formatCount(h.Flights),
			Mean:    formatMinutes(h.Mean, 1),
			Worst:   formatCount(h.Worst),
			Share:   formatPercent(h.Mean, worst[0].Mean),
			Class:   delayClassOf(h.Mean),
		})
	}
	return rows
}

// formatTimeRange formats the time of day from start to end.
func formatTimeRange(start, end time.Time) string {
	from, to := start.Format("3:04"), end.Format("3:04 pm")
	if start.Minute() == 0 && end.Minute() == 0 {
		from, to = start.Format("3"), end.Format("3 pm")
	}
	if start.Format("pm") != end.Format("pm") {
		from += start.Format(" pm")
	}
	return from + "–" + to
}

// formatPercent formats x as a percentage of total, limited to 0 to 100.
func formatPercent(x, total float64) string {
	if total <= 0 {
		return "0"
	}
	return formatCoordinate(100 * min(max(x/total, 0), 1))
}

// dayRow is a row of the table of the worst days.
type dayRow struct {
	Day, Flights, Mean string
	Share              string // bar width, in percent
	Class              int
	Airports           []dayCell
}

type dayCell struct {
	Mean  string
	Class int
}

// worstDays returns the days with the largest mean delays over all airports.
func (g *grid) worstDays() []dayRow {
	var rows []dayRow
	days := daysByMeanDelay(g.byDay, minFlights)
	for _, day := range days[:min(tableRows, len(days))] {
		mean := g.byDay[day].mean()
		row := dayRow{
			Day:     g.date(day).Format("Mon, Jan 2"),
			Flights: formatCount(g.byDay[day].flights),
			Mean:    formatMinutes(mean, 1),
			Share:   formatPercent(mean, g.byDay[days[0]].mean()),
			Class:   delayClassOf(mean),
		}
		for o := range g.origins {
			c := g.daily[o][day]
			cell := dayCell{Mean: formatMinutes(c.mean(), 1), Class: delayClassOf(c.mean())}
			if c.flights == 0 {
				cell = dayCell{Mean: "–", Class: -1}
			}
			row.Airports = append(row.Airports, cell)
		}
		rows = append(rows, row)
	}
	return rows
}

// latenessSection is the page section on on-time, late and dropped flights.
type latenessSection struct {
	Window, Bound, Lateness string
	Parts                   []latenessCategory
}

// latenessCategory describes the flights in one lateness category: on time, late or dropped.
type latenessCategory struct {
	Name, Count, Percent, Text string
	Share                      string // bar width, in percent; "" to omit the segment
}

// newLatenessSection builds the page section on on-time, late and dropped flights. It returns nil if the counts are unknown.
func newLatenessSection(in Input) *latenessSection {
	all := in.OnTime + in.Late + in.Dropped
	if all <= 0 {
		return nil
	}
	s := &latenessSection{
		Window:   formatDuration(in.Window),
		Bound:    formatDuration(in.Bound),
		Lateness: formatDuration(in.Lateness),
	}
	for _, p := range []struct {
		name, text string
		n          int
	}{
		{"On time", "arrived before their window was due", in.OnTime},
		{"Late", "changed a result that was already out", in.Late},
		{"Dropped", "arrived after their window was given up", in.Dropped},
	} {
		percent := 100 * float64(p.n) / float64(all)
		share := formatCoordinate(percent)
		if p.n == 0 { // avoid drawing a minimum-width segment
			share = ""
		}
		s.Parts = append(s.Parts, latenessCategory{
			Name:    p.name,
			Count:   formatCount(p.n),
			Percent: formatDecimal(percent, 2) + "%",
			Text:    p.text,
			Share:   share,
		})
	}
	return s
}

// formatDuration formats a duration in words.
func formatDuration(d time.Duration) string {
	for _, unit := range []struct {
		of   time.Duration
		name string
	}{{time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		switch {
		case d == unit.of:
			return "1 " + unit.name
		case d > 0 && d%unit.of == 0:
			return fmt.Sprintf("%d %ss", d/unit.of, unit.name)
		}
	}
	return d.String()
}
