package lint

import "testing"

func TestLinksInCommentsResolve(t *testing.T) {
	problems, err := BrokenDocLinks(module)
	wantNone(t, problems, err)
}

func TestBrokenLinksInCommentsAreDetected(t *testing.T) {
	for text, broken := range map[string]int{
		"See [Reader], [Reader.Read], [*Reader], [time.Time], [p.Reader] and [io/fs.FS].": 0,
		"The range is [from, to), the item is items[i], and the flag is [optional].":      0,
		"See [Writer], [Reader.Write], [p.Writer] and [timeField.Time].":                  4,
		"See:\n//   - [Writer]": 1,
	} {
		got, err := BrokenDocLinks(singleFileModule("p/p.go", "package p\n\n// "+text+"\ntype Reader interface{ Read() }\n"))
		if err != nil || len(got) != broken {
			t.Errorf("%q\n got %q, %v; want %d", text, got, err, broken)
		}
	}
}
