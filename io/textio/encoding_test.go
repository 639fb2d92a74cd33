package textio_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// inUTF16 returns text as UTF-16, with a byte order mark.
func inUTF16(text string, big bool) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		if big {
			u = u>>8 | u<<8
		}
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// textsOf is a naive reference implementation that splits text into lines.
func textsOf(text string, end charset.LineEnd) (lines []string) {
	if end == charset.CR {
		text = regexp.MustCompile("\r\n?").ReplaceAllString(text, "\n")
	}
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
	}
	return lines
}

func TestEncodingsAndLineEnds(t *testing.T) {
	for _, c := range []struct {
		what, content string
		opts          textio.Options
		want          []string
	}{
		{"Latin-1 is not decoded by default", "K\xf6ln\n", textio.Options{}, []string{"K\xf6ln"}},
		{"Latin-1", "K\xf6ln\n", textio.Options{Encoding: charset.Latin1}, []string{"Köln"}},
		{"Windows-1252", "5 \x80\r\n", textio.Options{Encoding: charset.Windows1252}, []string{"5 €"}},
		{"BOM overrides Encoding", "\ufeff5 €\n", textio.Options{Encoding: charset.Windows1252}, []string{"5 €"}},
		{"UTF-16", inUTF16("Köln\r\nUlm", false), textio.Options{}, []string{"Köln", "Ulm"}},
		{"UTF-16 without a BOM", inUTF16("Köln\nUlm\n", true)[2:], textio.Options{Encoding: charset.UTF16BE}, []string{"Köln", "Ulm"}},
		{"charset.Bytes ignores a BOM", "\xff\xfe\x00\x00\nb", textio.Options{Encoding: charset.Bytes}, []string{"\xff\xfe\x00\x00", "b"}},
		{"only CR", "a\rb\r", textio.Options{}, []string{"a", "b"}},
		{"only CR in UTF-16", inUTF16("a\rb", false), textio.Options{}, []string{"a", "b"}},
		{"CR stays in a line that ends in LF", "a\rb\n", textio.Options{}, []string{"a\rb"}},
		{"LineEnd LF preserves CR", "a\rb\r", textio.Options{LineEnd: charset.LF}, []string{"a\rb"}},
		{"charset.Bytes preserves CR", "a\rb\r", textio.Options{Encoding: charset.Bytes}, []string{"a\rb"}},
		{"charset.Bytes preserves NULs", "\x00\x00\x00\x00a", textio.Options{Encoding: charset.Bytes}, []string{"\x00\x00\x00\x00a"}},
		{"CR", "a\rb\r\n\rc\n", textio.Options{LineEnd: charset.CR}, []string{"a", "b", "", "c"}},
	} {
		got := readtest.ReadAll(t, textio.Source(dir(t, map[string]string{"f": c.content})+"/f", c.opts), 1)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", c.what, diff)
		}
	}
}

func TestEachConvertedLineIsReadOnceAcrossSplitsAndRestarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	// The UTF-16 encodings of Ċ, ਊ and ഀ contain the bytes of line terminators.
	piece := rapid.SampledFrom([]string{"\n", "\r", "\r\n", "a", "a word", "é", "Ċ", "ਊ", "ഀ", "Ā", "😀"})
	rapid.Check(t, func(rt *rapid.T) {
		text := strings.Join(rapid.SliceOfN(piece, 5, 80).Draw(rt, "text"), "")
		opts := textio.Options{MinSplitBytes: 1, LineEnd: rapid.SampledFrom([]charset.LineEnd{charset.LF, charset.CR}).Draw(rt, "end")}
		store := rapid.SampledFrom([]func(string) string{
			func(s string) string { return "\ufeff" + s }, func(s string) string { return inUTF16(s, false) }, func(s string) string { return inUTF16(s, true) },
		}).Draw(rt, "encoding")
		want := textsOf(text, opts.LineEnd)
		if rapid.Bool().Draw(rt, "tight") { // use the smallest line limit, so that the buffer may end within a line ending
			for _, line := range want {
				opts.MaxLineBytes = max(opts.MaxLineBytes, len(store(line+"\r"))-len(store("")))
			}
		}
		format := rapid.SampledFrom([]compression.Format{compression.None, compression.None, compression.Gzip}).Draw(rt, "format")
		if err := os.WriteFile(path, []byte(compressPieces(format, store(text))), 0o666); err != nil {
			rt.Fatal(err)
		}
		if diff := cmp.Diff(want, readtest.ReadWithRestarts(rt, textio.Source(path, opts))); diff != "" {
			rt.Error(diff)
		}
	})
}

func TestMultibyteLinesAreReadAcrossSplitsAndRestarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	codecs := map[string]encoding.Encoding{
		"Shift_JIS": japanese.ShiftJIS, "ISO-2022-JP": japanese.ISO2022JP, "GB18030": simplifiedchinese.GB18030, "Big5": traditionalchinese.Big5,
	}
	piece := rapid.SampledFrom([]string{"\n", "\r\n", "a", "表", "功", "十"})
	rapid.Check(t, func(rt *rapid.T) {
		text := strings.Join(rapid.SliceOfN(piece, 5, 80).Draw(rt, "text"), "")
		name := rapid.SampledFrom(slices.Sorted(maps.Keys(codecs))).Draw(rt, "encoding")
		stored, encodeErr := codecs[name].NewEncoder().Bytes([]byte(text))
		e, nameErr := charset.Named(name)
		if err := errors.Join(encodeErr, nameErr, os.WriteFile(path, stored, 0o666)); err != nil {
			rt.Fatal(err)
		}
		got := readtest.ReadWithRestarts(rt, textio.Source(path, textio.Options{MinSplitBytes: 1, Encoding: e}))
		if diff := cmp.Diff(textsOf(text, charset.LF), got); diff != "" {
			rt.Error(diff)
		}
	})
}

func TestALineThatCannotBeConvertedIsAnError(t *testing.T) {
	path := dir(t, map[string]string{"f": inUTF16("a\nb", false) + "c"}) + "/f"
	_, err := readtest.TryReadAll(textio.Source(path, textio.Options{}), 1)
	if want := "f:2: the line is not UTF-16LE; set Encoding"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func FuzzConvertedLines(f *testing.F) {
	f.Add("a\rb\r\n\rĊ😀\n"+strings.Repeat("x\r\n", 20), uint8(7), true, false)
	f.Add("\r", uint8(1), false, true)
	path := filepath.Join(f.TempDir(), "f")
	f.Fuzz(func(t *testing.T, text string, hint uint8, cr, big bool) {
		text = "x" + string([]rune(text)) // a leading NUL would turn the UTF-16 byte order mark into a UTF-32 mark
		if err := os.WriteFile(path, []byte(inUTF16(text, big)), 0o666); err != nil {
			t.Fatal(err)
		}
		opts := textio.Options{MinSplitBytes: 1, Compression: compression.None, LineEnd: charset.LF}
		if cr {
			opts.LineEnd = charset.CR
		}
		if diff := cmp.Diff(textsOf(text, opts.LineEnd), readtest.ReadAll(t, textio.Source(path, opts), int(hint))); diff != "" {
			t.Error(diff)
		}
	})
}

// A reader with the Bytes encoding stops after the first byte of a UTF-16LE line terminator.
func TestPositionInsideACodeUnitResumesAtTheNextLine(t *testing.T) {
	path := dir(t, map[string]string{"f": inUTF16("one\ntwo\n", false)}) + "/f"
	asBytes := textio.Source(path, textio.Options{Encoding: charset.Bytes})
	splits, err := asBytes.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for i, src := range []source.Source[string]{asBytes, textio.Source(path, textio.Options{})} {
		r, err := src.Open(t.Context(), splits[0])
		if err == nil {
			_, err = r.Read(t.Context(), 1+9*i, func(line *string, _ model.Timestamp) { got = append(got, *line) })
		}
		if err != nil {
			t.Fatal(err)
		}
		splits[0] = r.Position()
		r.Close()
	}
	if diff := cmp.Diff([]string{inUTF16("one", false), "two"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestInvalidTextOptions(t *testing.T) {
	d := dir(t, map[string]string{"f": "\xff\xfe\x00\x00a\x00\x00\x00"})
	for want, opts := range map[string]textio.Options{
		"f has a UTF-32 byte order mark; convert it":                    {},
		"Encoding is Encoding(99); use a constant from package charset": {Encoding: 99},
		"LineEnd is LineEnd(13); use a constant from package charset":   {LineEnd: '\r'},
		"LastDay is set and EventTime is not":                           {LastDay: time.Unix(1, 0)},
	} {
		if _, err := readtest.TryReadAll(textio.Source(d+"/f", opts), 1); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestALogWithoutAYear(t *testing.T) {
	path := dir(t, map[string]string{"f": "-- begins --\nFeb 29 08:00:00 a\nDec 31 23:59:59 b\nJan  2 23:00:00 c\n"}) + "/f"
	if err := os.Chtimes(path, time.Time{}, time.Date(2025, 1, 3, 1, 0, 0, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}
	opts := textio.Options{EventTime: func(line string) model.Timestamp {
		at, err := time.Parse(time.Stamp, line[:min(len(line), len(time.Stamp))])
		if err != nil {
			return model.NoTimestamp
		}
		return model.TimestampOf(at)
	}}
	_, err := textio.Source(path, opts).Splits(t.Context(), 1)
	if want := "set LastDay to their latest possible date; judging by the file's modification time, that is time.Date(2025, 1, 3, 0, 0, 0, 0, time.UTC)"; !strings.HasSuffix(fmt.Sprint(err), want) {
		t.Errorf("without LastDay: %v", err)
	}
	opts.LastDay = time.Date(2025, 1, 2, 0, 0, 0, 0, time.UTC)
	src := textio.Source(path, opts)
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var got []string
	if _, err := r.Read(t.Context(), 10, func(_ *string, at model.Timestamp) { got = append(got, at.String()) }); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"2024-02-29T08:00:00Z", "2024-12-31T23:59:59Z", "2025-01-02T23:00:00Z"}, got[1:]); diff != "" {
		t.Error(diff)
	}
}
