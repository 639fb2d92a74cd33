package jsondecode

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

type node struct {
	P    string          `json:"p"`
	At   *time.Time      `json:"at"`
	List []node          `json:"list"`
	Map  map[string]node `json:"map"`
}

// The expected result comes from encoding/json, applied to the same record without the keys that must be ignored.
func TestExactKeysWinAtAnyDepth(t *testing.T) {
	var object func(t *rapid.T, depth int) (full, clean string)
	object = func(t *rapid.T, depth int) (string, string) {
		var full, clean []string
		for _, name := range rapid.Permutation([]string{"p", "at", "list", "map"}).Draw(t, "fields")[:min(4, 7-2*depth)] {
			var value, want string
			switch {
			case name == "p":
				value = rapid.SampledFrom([]string{`"a"`, `"\"P\":"`, `"\\"`, `null`}).Draw(t, "p")
				want = value
			case name == "at":
				value, want = rapid.SampledFrom([]string{`"2024-03-01T12:00:00Z"`, `"2024-03-01 12:00"`}).Draw(t, "at"), `"2024-03-01T12:00:00Z"`
			case depth == 3:
				value, want = "null", "null"
			default:
				value, want = object(t, depth+1)
				wrap := map[string]string{"list": "[ {},%s ]", "map": `{"P":%s, "p":{}}`}[name]
				value, want = fmt.Sprintf(wrap, value), fmt.Sprintf(wrap, want)
			}
			upper := strings.ToUpper(name)
			escaped := fmt.Sprintf(`\u%04x%s`, upper[0], name[1:])
			spelling := rapid.SampledFrom([]string{`"%[1]s":%[4]s`, `"%[2]s" : %[4]s`, `"%[1]s":%[4]s,"%[2]s" :"x"`, `"%[2]s":[1],"%[1]s":%[4]s`, `"%[1]s":%[4]s,"%[3]s":"x"`}).Draw(t, "spelling")
			full, clean = append(full, fmt.Sprintf(spelling, name, upper, escaped, value)), append(clean, fmt.Sprintf("%q:%s", name, want))
		}
		return "{" + strings.Join(full, ",") + "}", "{" + strings.Join(clean, ",") + "}"
	}
	rapid.Check(t, func(t *rapid.T) {
		full, clean := object(t, rapid.IntRange(0, 3).Draw(t, "depth"))
		var got, want node
		if err := json.Unmarshal([]byte(clean), &want); err != nil {
			t.Fatal(err)
		}
		if err := New(reflect.TypeFor[node](), Options{}).Decode([]byte(full), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %+v, %v", full, got, err)
		}
	})
}

func TestTheFiltersFindKeysThatDifferInCase(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.StringMatching(`[a-z][a-z_0-9]{0,20}`).Draw(t, "key")
		other, i := []byte(key), rapid.IntRange(0, len(key)-1).Draw(t, "letter")
		if other[i] < 'a' {
			i = 0
		}
		other[i] -= 'a' - 'A'
		filler := rapid.StringMatching(`(,"[a-z]{1,9}": ?"[A-Za-z: ]{0,9}"){0,5}`).Draw(t, "filler")
		space := rapid.StringMatching(` {0,2}`).Draw(t, "space")
		for _, second := range []string{key, string(other)} {
			b := fmt.Appendf(nil, `{%q:1%s,%q%s:2}`, key, filler, second, space)
			if keysAreLowerCase(b) != (second == key) || keysAreDistinct(b) != (second == key) {
				t.Fatalf("%s: lower case %v, distinct %v", b, keysAreLowerCase(b), keysAreDistinct(b))
			}
		}
	})
}

func TestNumbersInInterfaceValues(t *testing.T) {
	d := New(reflect.TypeFor[any](), Options{})
	for number, stays := range map[string]bool{
		"1": true, "0.1": true, "-0e5": true, "1e23": true, "9007199254740992": true, "1152921504606846976": true, "0.10000000000000001": true, "1.50000000000000000000": true,
		"9007199254740993": false, "-9007199254740993": false, "9007199254740993.0": false, "18446744073709551615": false, "0.1234567890123456789": false, "1e-400": false, "1e400": false,
	} {
		var got any
		if err := d.Decode([]byte(number), &got); err != nil {
			t.Fatal(err)
		}
		if _, float := got.(float64); float != stays || !stays && got != json.Number(number) {
			t.Errorf("%s is decoded as %T %[2]v", number, got)
		}
	}
}

// Decode accepts the JSON that the standard library accepts, and never panics.
func FuzzDecode(f *testing.F) {
	type row struct {
		node
		Any any
	}
	for _, s := range []string{`{"p":"a","P":1,"list":[{"at":"2024-03-01 12:00 CET"}],"any":[1e400,{"a":[]}]}`, `{"map":{"a":{"at":"`, `{"\`, `{"":1,"any":{]}`} {
		f.Add([]byte(s))
	}
	d := New(reflect.TypeFor[row](), Options{})
	f.Fuzz(func(t *testing.T, b []byte) {
		err := d.Decode(b, new(row))
		if err == nil && !json.Valid(b) || err != nil && json.Unmarshal(b, new(row)) == nil && !strings.Contains(err.Error(), "the record ") {
			t.Errorf("%q: %v", b, err)
		}
	})
}
