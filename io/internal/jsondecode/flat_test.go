package jsondecode

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"
)

type flatInner struct {
	N int16
	P **float32
}

type flatRecord struct {
	flatInner
	S     string `json:"s"`
	Upper string `json:"S"`
	I     int64  `json:"i"`
	U     uint8  `json:"u"`
	Big   uint64
	F     float64    `json:"f"`
	B     bool       `json:"b"`
	At    time.Time  `json:"at"`
	In    flatInner  `json:"in"`
	Opt   *flatInner `json:"opt"`
}

var flatRecords = New(reflect.TypeFor[flatRecord](), Options{})

// checkFlat compares the flat decoder's result with that of encoding/json, unless the flat decoder declines the input.
func checkFlat(t interface{ Fatalf(string, ...any) }, b []byte) (accepted bool) {
	var got, want flatRecord
	if !flatRecords.fastPathDecoder.decodeRecord(b, unsafe.Pointer(&got)) {
		return false
	}
	if err := json.Unmarshal(b, &want); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%s\ngot  %+v\nwant %+v, %v", b, got, want, err)
	}
	return true
}

const fullRecord = `{ "n":-32768, "p":1.5, "s":"caf\u00e9 \/", "S":"café", "i":-9223372036854775807, "u":255, "big":0, "f":-1e-3, "b":true,` +
	`"unused":[{"x":"a long string with \" inside"}], "at":"2024-02-29T01:02:03.5+01:00", "in":{}, "opt":{"N":1,"P":null} }`

func TestFlatDecoderAcceptsOrdinaryRecords(t *testing.T) {
	if !checkFlat(t, []byte(fullRecord)) {
		t.Error("the flat decoder gave up")
	}
}

func TestFlatDecoderMatchesEncodingJSON(t *testing.T) {
	keys := strings.Fields(`n N p s S i I u big f b at in opt x \u0073 ſ`)
	values := strings.Fields(`null nul true false tru 0 -0 01 1 -1 255 256 32768 1.0 1e2 1e39 1e999 - 9223372036854775807 9223372036854775808 -9223372036854775808` +
		` 18446744073709551617 "" "a" "12345678é" "\ud800" "\x" "2024-02-29T00:00:00Z" "2023-02-29T00:00:00Z" {} {"n":1} {"p":2,} {"n":1,"n":2} [] [1,] ` + "\"\xff\" \"1234567\x01\"")
	rapid.Check(t, func(t *rapid.T) {
		for range 50 {
			var members []string
			for range rapid.IntRange(1, 3).Draw(t, "members") {
				members = append(members, `"`+rapid.SampledFrom(keys).Draw(t, "key")+`":`+rapid.SampledFrom(values).Draw(t, "value"))
			}
			checkFlat(t, []byte("{"+strings.Join(members, ",")+"}"))
		}
	})
}

// The decoder predicts keys from earlier records, so each record here follows a similar one.
func TestExpectedKeysDoNotChangeTheResult(t *testing.T) {
	members := strings.Fields(`"s":"a" "S":"b" "i":-12 "I":3 "x":"y" "xs":[1] "in":{"n":1,"x":"..............................."} "b":true "a_key_that_is_too_long_to_expect":0 "f":null` +
		` "opt":null "y":12 "z":1.5e3 "w":"é\n" "at":"2024-02-29T00:00:00Z" "a_key_of_three_words":-1`)
	rapid.Check(t, func(t *rapid.T) {
		d := New(reflect.TypeFor[flatRecord](), Options{})
		order := rapid.Permutation(members).Draw(t, "order")
		separator := rapid.SampledFrom([]string{",", ", ", " ,\n"}).Draw(t, "separator")
		record := "{" + strings.Join(order, separator) + "}"
		for range 30 {
			var got, want flatRecord
			b := []byte(record)
			if d.fastPathDecoder.decodeRecord(b, unsafe.Pointer(&got)) {
				if err := json.Unmarshal(b, &want); err != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("%s\ngot  %+v\nwant %+v, %v", b, got, want, err)
				}
			}
			kept := slices.DeleteFunc(slices.Clone(order), func(string) bool { return rapid.IntRange(0, 5).Draw(t, "omit") == 0 })
			if rapid.Bool().Draw(t, "repeat") {
				kept = slices.Insert(kept, rapid.IntRange(0, len(kept)).Draw(t, "position"), rapid.SampledFrom(order).Draw(t, "member"))
			}
			record = "{" + strings.Join(kept, separator) + "}"
			at := rapid.IntRange(1, len(record)-1).Draw(t, "at")
			record = record[:at] + rapid.SampledFrom([]string{"", "", " ", ",", `"`, "}"}).Draw(t, "insert") + record[at+rapid.IntRange(0, 1).Draw(t, "delete"):]
		}
	})
}

func FuzzFlatDecoder(f *testing.F) {
	for end := range len(fullRecord) + 1 {
		f.Add([]byte(fullRecord[:end]))
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkFlat(t, b) })
}

func TestOtherTypesAreLeftToTheLibrary(t *testing.T) {
	type list struct{ Next *list }
	type quoted struct {
		N int `json:"n,string"`
	}
	for _, v := range []any{list{}, quoted{}, struct{ *flatInner }{}, struct{ N json.Number }{}, struct{ A netip.Addr }{}, struct{ B []byte }{}} {
		if New(reflect.TypeOf(v), Options{}).fastPathDecoder != nil {
			t.Errorf("%T has a flat decoder", v)
		}
	}
}
