package jsondecode

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	longKey      = "a key of more than 24 bytes"
	regularInput = `{"a":"some text","bb": -10.25,"` + longKey + `":true,"c":0,"d":false,"e":null,"in":{"a":1},"f":12345678901234567}`
)

// slotNames has the names of the slots of a test's scanner. The slot "in" has a nested scanner.
var slotNames = []string{"in", "a", "bb", "c", "é", "", longKey}

func slotOf(key string) Target {
	return Target{Slot: slices.Index(slotNames, strings.ToLower(key)), IsExact: slices.Contains(slotNames, key)}
}

type checkedScanner struct{ outer, inner *Scanner }

func newCheckedScanner() checkedScanner {
	inner := NewScanner(len(slotNames), func(key string) (Target, error) { return slotOf(key), nil })
	outer := NewScanner(len(slotNames), func(key string) (Target, error) {
		target := slotOf(key)
		if key == "in" {
			target.Nested = inner
		}
		return target, nil
	})
	return checkedScanner{outer, inner}
}

// check compares a scan with encoding/json.
func (s checkedScanner) check(t *testing.T, input []byte) {
	err := s.outer.Scan(input)
	isObject := json.Valid(input) && TrimLeft(input)[0] == '{'
	if isObject != (err == nil) {
		t.Fatalf("%.200q: got the error %v, but validity is %v", input, err, isObject)
	}
	if !isObject {
		return
	}
	if got := s.outer.IsUTF8(input); got != utf8.Valid(input) {
		t.Fatalf("%.200q: IsUTF8 is %v", input, got)
	}

	checkValues(t, s.outer, input, input)
	var members map[string]json.RawMessage
	if json.Unmarshal(input, &members) == nil && bytes.HasPrefix(members["in"], []byte("{")) {
		checkValues(t, s.inner, input, members["in"])
	}
}

// checkValues compares the slots of a scanner with the members of an object in the input.
func checkValues(t *testing.T, s *Scanner, input, object []byte) {
	want := make([]json.RawMessage, len(slotNames))
	hasCollision := false
	tokens := json.NewDecoder(bytes.NewReader(object))
	_, _ = tokens.Token() // the brace
	for tokens.More() {
		key, _ := tokens.Token()
		var member json.RawMessage
		if err := tokens.Decode(&member); err != nil {
			t.Fatal(err)
		}
		target := slotOf(key.(string))
		if target.Slot < 0 {
			continue
		}
		hasCollision = hasCollision || want[target.Slot] != nil
		if target.IsExact || want[target.Slot] == nil {
			want[target.Slot] = member
		}
	}

	if s.HasCollision != hasCollision {
		t.Fatalf("%.200q: HasCollision is %v", object, s.HasCollision)
	}
	for i, at := range s.Values {
		got := input[at.Start:at.End]
		if !bytes.Equal(got, want[i]) || at.IsPlainString && (got[0] != '"' || slices.Contains(got, '\\')) {
			t.Fatalf("%.200q: slot %q has %.80q (%+v), want %.80q", object, slotNames[i], got, at, want[i])
		}
	}
}

// The first input teaches the scanner its predictions.
func FuzzScannerAgreesWithEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		regularInput, ``, ` `, `{}`, ` { } `, `[]`, `null`, `{,}`, `{,"a":1}`, `{"a":1,}`, `{"a":1"bb":2}`, `{"a"}`, `{"a":}`, `{1:2}`, `{"a":1}{}`, "{}\x00",
		`{"bb":1,"a":2}`, `{"a":1,"a":2}`, `{"A":1,"a":2,"A":3}`, `{"BB":1,"Bb":2}`, `{"\u0061":"\n","":0,"É":"é"}`, "{\n  \"a\" : 1 ,\n  \"c\":  [ ]\n}\n",
		`{"a":-0,"c":-0.0,"bb":1e5}`, `{"a":-01}`, `{"a":-}`, `{"a":-"x"}`, `{"a":1.2.3}`, `{"a":truex}`, `{"a":"\u12`, `{"a":"\`, `{"a\`,
		"{\"a\":\"\xff\"}", "{\"\xff\":1}", "{\"in\":{\"a\":\"\xc3\"}}", `{"in":{"a":1,"A":2},"in":{"c":{}}}`, `{"in":7}`,
	} {
		f.Add([]byte(regularInput), []byte(seed))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		s := newCheckedScanner()
		for _, input := range [][]byte{first, second, second, first} {
			s.check(t, input)
		}
	})
}

// Each input follows one with the same keys, and has one byte replaced or inserted, or is cut off.
func TestPredictedKeysDoNotHideInvalidJSON(t *testing.T) {
	s := newCheckedScanner()
	check := func(text string) {
		s.check(t, []byte(regularInput))
		s.check(t, []byte(text))
	}
	for i := range len(regularInput) {
		check(regularInput[:i])
		for _, c := range []byte("\x00\x1f\t !\"#\\,:}{[./09e-x\x7f\xb9\xdc") {
			changed := regularInput[:i] + string([]byte{c})
			check(changed + regularInput[i:])
			check(changed + regularInput[i+1:])
		}
	}
}

func TestScannerHasTheDepthLimitOfEncodingJSON(t *testing.T) {
	s := newCheckedScanner()
	for depth := maxDepth - 2; depth <= maxDepth; depth++ {
		arrays := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		s.check(t, []byte(`{"a":`+arrays+`}`))
		s.check(t, []byte(`{"in":{"a":`+arrays+`}}`))
	}
}

func TestKeysInAnotherOrderAreNotResolvedAgain(t *testing.T) {
	resolved := 0
	s := NewScanner(len(slotNames), func(key string) (Target, error) {
		resolved++
		return slotOf(key), nil
	})
	for _, input := range []string{`{"a":1,"b":2,"c":3}`, `{"a":1,"c":3}`, `{"a":1,"c":3,"b":2}`} {
		if err := s.Scan([]byte(input)); err != nil {
			t.Fatal(err)
		}
	}
	if resolved != 3 {
		t.Errorf("3 keys were resolved %d times", resolved)
	}
}

func TestEverNewKeysTakeBoundedMemory(t *testing.T) {
	const limit = maxKeyBytes / keyOverheadBytes
	input := []byte(`{"a":1`)
	for i := range 2 * limit {
		input = fmt.Appendf(input, `,"id%d":0`, i)
	}
	input = append(input, `,"c":2}`...)

	s := newCheckedScanner()
	s.check(t, input)
	reachable := 0
	for key := s.outer.start.next; key != nil; key = key.next {
		reachable++
	}
	if len(s.outer.keys) > limit || reachable > limit {
		t.Errorf("the scanner has %d keys in its map, and %d in its predictions", len(s.outer.keys), reachable)
	}
	s.check(t, []byte(regularInput))
}
