package main

import (
	"context"
	"encoding/xml"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/testing/nexmark"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/picture.svg instead of comparing with it")

// svgTextElements parses an SVG image and returns the contents of its text elements.
func svgTextElements(t *testing.T, svg []byte) []string {
	t.Helper()
	var picture struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(svg, &picture); err != nil {
		t.Fatalf("%v\n%s", err, svg)
	}
	return picture.Texts
}

// The benchmark figures in this test are fictitious.
func TestComparisonChart(t *testing.T) {
	compared := func(q nexmark.Query, millions ...float64) printableResult {
		c := comparison{Query: q, Runner: "hare", Compare: "tortoise"}
		for _, m := range millions {
			c.Runs = append(c.Runs, report{Query: q, EventsPerCPUSecond: m * 1e6})
		}
		return c
	}
	s := suiteResults{outcomes: []printableResult{compared("q1", 20, 10, 31, 9, 15, 12), compared("within", 2, 0.04, 1, 0.05, 3, 0.03)}}
	got := drawChart(s.bars(), "made-up figures")
	const golden = "testdata/picture.svg"
	if *rewrite {
		if err := os.WriteFile(golden, got, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(got) != string(want) {
		t.Errorf("the image differs from %s (%v); if the change is intended, use -rewrite:\n%s", golden, err, got)
	}
	if texts, want := svgTextElements(t, got), []string{"hare", "tortoise", "q1", "20.0", "10.0", "within", "2.00", "0.0400"}; !slices.Equal(texts[3:], want) {
		t.Errorf("got %q, want %q", texts[3:], want)
	}
}

func TestChartEscapesText(t *testing.T) {
	const text = `</text><script>"a" & 'b'</script>`
	svg := drawChart(reports{{Query: text, Runner: text}}.bars(), text)
	if texts := svgTextElements(t, svg); !slices.Equal(texts[1:], []string{text, "A bar is one run.", text, text, "0"}) || strings.Contains(string(svg), "NaN") {
		t.Errorf("got %q of\n%s", texts, svg)
	}
}

func TestChartMatchesPrintedResults(t *testing.T) {
	allowChildren(t)
	name := filepath.Join(t.TempDir(), "speed.svg")
	code, stdout, stderr := nexmarkCommand("-query q11 -events 5000 -compare loop -rounds 2 -picture " + name)
	svg, err := os.ReadFile(name)
	if code != exitOK || err != nil || !strings.Contains(stdout, "direct / loop") {
		t.Fatalf("exit code %d, %v\n%s%s", code, err, stdout, stderr)
	}
	texts := svgTextElements(t, svg)
	if len(texts) != 8 || !strings.HasPrefix(texts[1], "-events 5000 -parallelism 2 -state mem; ") || !slices.Equal(texts[3:6], []string{"direct", "loop", "q11"}) {
		t.Errorf("got %q", texts)
	}
}

func TestWrongResultGetsNoChart(t *testing.T) {
	withRunner(t, "broken", func(_ context.Context, q nexmark.Query, _ nexmark.Config) (nexmark.Result, error) {
		return nexmark.Result{Query: q}, nil
	})
	name := filepath.Join(t.TempDir(), "speed.svg")
	code, _, _ := nexmarkCommand("-query q1 -events 1000 -runner broken -picture " + name)
	if _, err := os.Stat(name); code != exitFailed || err == nil {
		t.Errorf("exit code %d, %v", code, err)
	}
}
