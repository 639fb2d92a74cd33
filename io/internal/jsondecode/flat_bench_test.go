//go:build bench

package jsondecode

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	quick "github.com/goccy/go-json"
)

// BenchmarkDecode decodes three of a record's eight fields, and reports the speed relative to other JSON libraries.
func BenchmarkDecode(b *testing.B) {
	type order struct {
		At    time.Time `json:"at"`
		Shop  string    `json:"shop"`
		Cents int64     `json:"cents"`
	}
	record := []byte(`{"id":123456,"at":"2024-02-29T00:02:05.123Z","shop":"shop-123","customer":"customer-12345","cents":12345,"currency":"EUR","gift":false,"page":"https://example.com/p/1234"}`)
	var took [3]time.Duration
	decoders := [3]func([]byte, any) error{New(reflect.TypeFor[order](), Options{}).Decode, quick.Unmarshal, json.Unmarshal}
	var o order
	for b.Loop() {
		for i, decode := range decoders {
			start := time.Now()
			for range 1000 {
				o = order{}
				if err := decode(record, &o); err != nil || o.Cents != 12345 {
					b.Fatal(o, err)
				}
			}
			took[i] += time.Since(start)
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "x-goccy")
	b.ReportMetric(float64(took[2])/float64(took[0]), "x-encoding/json")
}
