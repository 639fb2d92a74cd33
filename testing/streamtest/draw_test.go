package streamtest_test

import (
	"bytes"
	"encoding/xml"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// pictureInManual returns a path to draw to. The test then fails unless the manual has the same picture; -rewrite updates that.
func pictureInManual(t *testing.T, name string) string {
	published := filepath.Join("../../docs/concepts", name)
	if flag.Lookup("rewrite").Value.String() == "true" {
		return published
	}
	drawn := filepath.Join(t.TempDir(), name)
	t.Cleanup(func() {
		got, _ := os.ReadFile(drawn)
		if want, err := os.ReadFile(published); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is outdated (%v); run this test with -rewrite", published, err)
		}
	})
	return drawn
}

func TestThePictureOfWindows(t *testing.T) {
	path := pictureInManual(t, "windows.svg")
	var p model.Pipeline
	at := func(seconds time.Duration) model.Timestamp { return streamtest.At(seconds * time.Second) }
	sales := streamtest.NewStream[int](&p).
		Add(at(10), 5).Add(at(70), 3).Add(at(40), 7).
		Elapse(time.Minute).Watermark(at(65)).Add(at(25), 9).Add(at(100), 1).
		Elapse(time.Minute).End()
	minutes := transforms.Window(sales, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	var late model.LateData[int]
	sums := streamtest.Capture(transforms.CombineGlobally(minutes, transforms.Sum, late.To()))
	streamtest.CaptureDropped(late.Collection())
	streamtest.Run(t, &p)
	sums.WantOnTime(t, streamtest.Between(0, time.Minute), 12)
	sums.Draw(t, path)
}

func TestThePictureOfPanes(t *testing.T) {
	var p model.Pipeline
	sales := streamtest.NewStream[int](&p).
		Add(10*second, 5).Elapse(30*time.Second).
		Add(70*second, 3).Add(40*second, 7).Elapse(10*time.Second).Watermark(65*second).
		Elapse(10*time.Second).Add(25*second, 9).Elapse(5 * time.Second).End()
	minutes := transforms.Window(sales, model.WindowingStrategy{
		Windows:  windowing.Fixed{Size: time.Minute},
		Trigger:  triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 30 * time.Second}, Late: triggers.Always{}},
		Lateness: time.Hour,
		Panes:    model.Retracting,
	})
	sums := streamtest.Collect(t, transforms.CombineGlobally(minutes, transforms.Sum))
	sums.WantFinal(t, streamtest.Between(0, time.Minute), 21)
	sums.Draw(t, pictureInManual(t, "panes.svg"))
}

func TestAPictureKeepsUserTextAsText(t *testing.T) {
	const markup = "</text><script>&"
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	words := streamtest.Input[string](script, "<b>").Add(0, markup).Watermark(60*second).Add(0, "late")
	streamtest.Input[string](script, "unused")
	script.End()
	path := filepath.Join(t.TempDir(), "run.svg")
	streamtest.Collect(t, count(words.Collection(), minutes(0, 0))).Draw(t, path)

	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var picture struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(file, &picture); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`<b>: "` + markup + `"`, "watermark of <b>", "1 dropped, not shown; see CaptureDropped"} {
		if !slices.Contains(picture.Texts, want) {
			t.Errorf("%q is not among %q", want, picture.Texts)
		}
	}
}
