//go:build bench

package service

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

func eventsTable() *script.Table {
	bigint, text := value.BigInt.Type(), value.Text.Type()
	return tableOf(
		value.Field{Name: "id", Type: bigint}, value.Field{Name: "uid", Type: bigint}, value.Field{Name: "shop", Type: text},
		value.Field{Name: "item", Type: bigint}, value.Field{Name: "cents", Type: bigint},
		value.Field{Name: "price", Type: value.Type{Kind: value.Numeric, Precision: 10, Scale: 2}},
		value.Field{Name: "url", Type: text}, value.Field{Name: "ts", Type: value.Timestamp.Type()},
	)
}

// events returns messages of about 200 bytes, after change has been applied to the members of each.
func events(change func(r *rand.Rand, members []string) []string) (messages [][]byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 1024 {
		at := time.Date(2024, 3, 1, 0, 0, 0, i*1e6, time.UTC)
		members := change(r, []string{
			fmt.Sprintf(`"id":%d`, 100_000+i),
			fmt.Sprintf(`"uid":%d`, r.IntN(60_000)),
			fmt.Sprintf(`"shop":"shop-%d"`, r.IntN(200)),
			fmt.Sprintf(`"item":%d`, r.IntN(20_000)),
			fmt.Sprintf(`"cents":%d`, r.IntN(1_000_000)),
			fmt.Sprintf(`"price":%v`, float64(r.IntN(100_000))/100),
			fmt.Sprintf(`"url":"https://www.site%d.example/Cat%d/item/%d?utm_source=ad1&page=2"`, r.IntN(50), r.IntN(30), r.IntN(20_000)),
			fmt.Sprintf(`"ts":"%s"`, at.Format("2006-01-02 15:04:05.999")),
		})
		messages = append(messages, []byte("{"+strings.Join(members, ",")+"}"))
	}
	return messages
}

func unchanged(_ *rand.Rand, members []string) []string { return members }

// BenchmarkDecodeMessages converts messages to rows. The case json.Valid, which only checks their syntax, is for comparison.
func BenchmarkDecodeMessages(b *testing.B) {
	run := func(name string, change func(*rand.Rand, []string) []string) {
		b.Run(name, func(b *testing.B) {
			d := NewDecoder(eventsTable())
			messages := events(change)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if _, err := d.Decode(messages[i%len(messages)]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	run("regular", unchanged)
	run("optional", func(r *rand.Rand, members []string) []string {
		i := r.IntN(len(members))
		return append(members[:i], members[i+1:]...)
	})
	run("shuffled", func(r *rand.Rand, members []string) []string {
		r.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		return members
	})
	run("undeclared", func(_ *rand.Rand, members []string) []string {
		return append(members, `"device":{"os":"android","version":[14,2]}`, `"city":"Zürich"`)
	})
	b.Run("json.Valid", func(b *testing.B) {
		messages := events(unchanged)
		for i := 0; b.Loop(); i++ {
			json.Valid(messages[i%len(messages)])
		}
	})
}

// BenchmarkUsedColumns converts all columns of a message, or two of them. A wide message repeats the columns six times.
func BenchmarkUsedColumns(b *testing.B) {
	for _, copies := range []int{1, 6} {
		var columns []value.Field
		for i := range copies {
			for _, c := range eventsTable().Columns {
				columns = append(columns, value.Field{Name: fmt.Sprintf("c%d%s", i, c.Name), Type: c.Type})
			}
		}
		messages := events(func(_ *rand.Rand, members []string) (all []string) {
			for i := range copies {
				for _, member := range members {
					all = append(all, fmt.Sprintf(`"c%d%s`, i, member[1:]))
				}
			}
			return all
		})
		table := tableOf(columns...)
		table.Used[2] = true // shop
		table.Used[7] = true // ts

		for _, converted := range []string{"all", "two"} {
			b.Run(fmt.Sprintf("%s of %d", converted, len(columns)), func(b *testing.B) {
				d := NewDecoder(table)
				d.OmitsUnused = converted == "two"
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if _, err := d.Decode(messages[i%len(messages)]); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// BenchmarkEncodeRows converts the rows of those messages to JSON, as a sink does.
func BenchmarkEncodeRows(b *testing.B) {
	t := eventsTable()
	d := NewDecoder(t)
	var rows []value.Row
	for _, message := range events(unchanged) {
		row, err := d.Decode(message)
		if err != nil {
			b.Fatal(err)
		}
		rows = append(rows, row)
	}

	encode := script.Encoder(t.Columns, t.Zone)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		encode(rows[i%len(rows)])
	}
}
