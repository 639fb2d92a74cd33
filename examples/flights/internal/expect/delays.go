package expect

// Delay summarizes the delays of a set of flights, in minutes.
type Delay struct{ Flights, Sum, Worst int }

// By groups rows by name and summarizes each group's delays.
func By(rows []Row, name func(Row) string) map[string]Delay {
	delays := make(map[string]Delay)
	for _, r := range rows {
		d, found := delays[name(r)]
		if !found || r.Delay > d.Worst {
			d.Worst = r.Delay
		}
		d.Flights++
		d.Sum += r.Delay
		delays[name(r)] = d
	}
	return delays
}
