//go:build bench

package pgtable

import (
	"bytes"
	"database/sql"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
)

// BenchmarkParseRow compares the parser with the general conversion, which includes making the texts.
func BenchmarkParseRow(b *testing.B) {
	bigint := value.BigInt.Type()
	money := numeric(15, 2)
	for _, table := range []struct {
		name   string
		format rowFormat
		row    string
	}{
		{"lineitem", formatOf([]int{0, 1}, bigint, bigint, money, money, money, value.Date.Type()), "123456|3|17.00|54321.99|0.06|1994-07-15"},
		{
			"events", formatOf([]int{0}, value.UUID.Type(), value.TimestampTZ.Type(), value.Text.Type(), value.Bool.Type(), value.Double.Type()),
			"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|2024-02-29 01:02:03.456+00|placed by a customer|t|0.125",
		},
		{"documents", formatOf([]int{0}, bigint, value.JSON.Type()), `123456|{"status": "placed", "cents": 1250}`},
	} {
		b.Run(table.name, func(b *testing.B) {
			values := bytes.Split([]byte(table.row), []byte("|"))
			p := newRowParser(table.format)
			direct := func() {
				if _, _, ok := p.parse(values); !ok {
					b.Fatal("the row was declined")
				}
			}
			general := func() { table.format.convert(textsOf(values), false) }

			// The two alternate, so that a change in the machine's load affects both.
			const rows = 1000
			var directTime, generalTime time.Duration
			for b.Loop() {
				directTime += timeOf(rows, direct)
				generalTime += timeOf(rows, general)
			}
			b.ReportMetric(float64(generalTime)/float64(directTime), "x_faster")
			b.ReportMetric(float64(directTime)/float64(b.N*rows), "ns/row")
			b.ReportMetric(float64(generalTime)/float64(b.N*rows), "general_ns/row")
			b.ReportMetric(testing.AllocsPerRun(100, direct), "allocs/row")
			b.ReportMetric(testing.AllocsPerRun(100, general), "general_allocs/row")
		})
	}
}

func timeOf(calls int, f func()) time.Duration {
	start := time.Now()
	for range calls {
		f()
	}
	return time.Since(start)
}

// textsOf copies the values as package pgio does, with one allocation for the list and one for all texts.
func textsOf(values [][]byte) []sql.NullString {
	var scratch [512]byte
	b := scratch[:0]
	for _, v := range values {
		b = append(b, v...)
	}
	joined := string(b)

	texts := make([]sql.NullString, len(values))
	for i, v := range values {
		texts[i] = sql.NullString{String: joined[:len(v)], Valid: true}
		joined = joined[len(v):]
	}
	return texts
}
