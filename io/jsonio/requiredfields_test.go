package jsonio_test

import (
	"testing"

	"github.com/millrace/millrace/io/jsonio"
)

func refusal[T any](t *testing.T, content string) error {
	return errorOf(tryReadRowsUntyped(t, content, jsonio.Options[T]{RefuseMissing: true}))
}

func TestRefuseMissingSeesEachFieldAmongFilledOnes(t *testing.T) {
	type point struct{ X, Y int8 }
	type Sender struct{ ID, Name string }
	type row struct {
		N int8
		Sender
		At   point
		Tags []string
	}
	const whole = `{"N":1,"ID":"a","Name":"b","At":{"X":2,"Y":3},"Tags":["c"]}` + "\n"
	for want, line := range map[string]string{
		`"N": value is missing`:    `{"ID":"a","Name":"b","At":{"X":2,"Y":3},"Tags":["c"]}`,
		`"Name": value is missing`: `{"N":1,"ID":"a","At":{"X":2,"Y":3},"Tags":["c"]}`,
		`"At.X": value is missing`: `{"N":1,"ID":"a","Name":"b","At":{"Y":3},"Tags":["c"]}`,
		`"At.Y": value is missing`: `{"N":1,"ID":"a","Name":"b","At":{"X":2},"Tags":["c"]}`,
		`"Tags": value is missing`: `{"N":1,"ID":"a","Name":"b","At":{"X":2,"Y":3}}`,
		`"Tags": value is null`:    `{"N":1,"ID":"a","Name":"b","At":{"X":2,"Y":3},"Tags":["c",null]}`,
		`"N": value is null`:       `{"N":1,"ID":"a","Name":"b","At":{"X":2,"Y":3},"Tags":["c"],"N":null}`,
	} {
		wantErrorContaining(t, refusal[row](t, whole+line), want)
		wantErrorContaining(t, refusal[*row](t, whole+line), want)
	}
	wantEqual(t, refusal[row](t, whole+`{"N":0,"ID":"","Name":"null","At":{"X":0,"Y":0},"Tags":[]}`), nil)

	const lacksY = `"P.Y": value is missing`
	wantErrorContaining(t, refusal[struct{ P []point }](t, `{"P":[{"X":1}]}`), lacksY)
	wantErrorContaining(t, refusal[struct{ P map[string][]point }](t, `{"P":{"a":[{"X":1}]}}`), lacksY)
	wantErrorContaining(t, refusal[struct {
		N int
		P *point
	}](t, `{"N":1,"P":{"X":1}}`), lacksY)
	wantErrorContaining(t, errorOf(tryReadRowsUntyped(t, `{"X":1,"Y":2,"Z":3}`, jsonio.Options[point]{RefuseMissing: true, RefuseUnknown: true})), "no such field")
}
