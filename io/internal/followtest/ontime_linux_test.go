package followtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
)

const (
	declaredBound = 10 * time.Second
	// corruption makes a line exceed MaxLineBytes, which suspends its file.
	corruption = " and far too much text for one line"
)

// A history writes lines within the declared bound to the files of two directories, and disturbs their reader.
type history struct {
	*followFixture
	random  *rand.Rand
	isLive  bool      // event times are those of the clock, and not of an old export
	latest  time.Time // the latest event time that was written
	names   []string
	written []string
	rests   map[string]string // the unwritten rest of each file's last line
	denied  bool              // the directory b is inaccessible
}

func (h *history) nextLine() string {
	h.latest = h.latest.Add(time.Duration(h.random.IntN(20)) * time.Second)
	if h.isLive {
		h.latest = h.now
	}
	at := h.latest.Add(-time.Duration(h.random.Int64N(int64(declaredBound) + 1))).Add(time.Second - 1)
	line := fmt.Sprint(at.Unix(), " ", len(h.written))
	h.written = append(h.written, line)
	return line
}

// asWriter runs write with access to both directories.
func (h *history) asWriter(write func()) {
	h.must(os.Chmod(h.path("b"), 0o777))
	write()
	if h.denied {
		h.must(os.Chmod(h.path("b"), 0))
	}
}

// write appends to a new or existing file, after completing its last line.
func (h *history) write(text, rest string) {
	if len(h.names) == 0 || h.random.IntN(4) == 0 {
		h.names = append(h.names, fmt.Sprintf("%c/%d.log", 'a'+h.random.IntN(2), len(h.names)))
	}
	name := h.names[h.random.IntN(len(h.names))]
	h.asWriter(func() { h.add(name, h.rests[name]+text) })
	h.rests[name] = rest
}

// repair restores access, completes all lines and removes their corruption.
func (h *history) repair() {
	h.denied = false
	h.asWriter(func() {})
	for _, name := range h.names {
		if rest := h.rests[name]; rest != "" {
			h.add(name, rest)
		}
	}
	clear(h.rests)

	// Only the unread lines of a file that is already suspended may be edited.
	h.after(time.Second)
	h.after(time.Second)
	for _, name := range h.names {
		if _, err := os.Stat(h.path(name)); err != nil || !strings.Contains(h.content(name), corruption) {
			continue
		}
		h.save("a/.new", strings.ReplaceAll(h.content(name), corruption, ""))
		h.move("a/.new", name)
	}
}

func (h *history) act() {
	switch h.random.IntN(14) {
	case 0, 1, 2:
		h.write(h.nextLine()+"\n", "")
	case 3: // a backlog
		var text string
		for range h.random.IntN(40) {
			text += h.nextLine() + "\n"
		}
		h.write(text, "")
	case 4:
		line := h.nextLine() + "\n"
		cut := 1 + h.random.IntN(len(line)-1)
		h.write(line[:cut], line[cut:])
	case 5:
		h.write(h.nextLine()+corruption+"\n", "")
	case 6:
		h.denied = !h.denied
		h.asWriter(func() {})
	case 7:
		h.repair()
	case 8:
		h.restart()
	case 9: // an outage
		h.restart()
		h.now = h.now.Add(time.Hour)
	case 10: // a quiet period
		for range 4 {
			h.after(10 * time.Minute)
		}
	case 11, 12: // the reader may not reach the end
		h.now = h.now.Add(time.Second)
		_, err := h.step()
		h.must(err)
	default:
		h.after(time.Second)
	}
}

func TestInputThatKeepsItsBoundIsNeverLate(t *testing.T) {
	modes := []files.Follow{{}, {IgnoreClock: true}, {FollowClock: time.Minute}}
	for seed := range thorough.Size(9, 45) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newFollowFixture(t)
			w.unprivileged()
			w.mkdir("a", "b")
			defer os.Chmod(w.path("b"), 0o777)

			mode := modes[seed%len(modes)]
			w.text("*/*.log", textio.Options{Follow: &mode, OutOfOrderness: declaredBound, MaxLineBytes: 30, EventTime: func(line string) model.Timestamp {
				seconds, _, _ := strings.Cut(line, " ")
				return secondsOfLine(seconds)
			}})
			h := &history{
				followFixture: w, random: rand.New(rand.NewPCG(uint64(seed), 0)),
				isLive: mode.FollowClock > 0, latest: noon.AddDate(0, 0, -1), rests: map[string]string{},
			}
			for range 80 {
				h.act()
			}
			h.repair()
			for range 6 {
				w.after(time.Minute)
			}

			if len(w.late) > 0 {
				t.Errorf("late: %q", w.late)
			}
			slices.Sort(w.got)
			w.has(slices.Sorted(slices.Values(h.written))...)

			// Holding the watermark forever would also avoid late lines.
			if got, want := w.reader.Watermark(), model.TimestampOf(h.latest.Add(-2*declaredBound)); got < want {
				t.Errorf("the watermark is %v, want at least %v", got, want)
			}
		})
	}
}
