package lifecycle_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// patternVersion returns a pipeline version that matches the given words in order.
func patternVersion(words ...string) version {
	return version{strings.Join(words, ", "), 1, func(folder string, c model.PCollection[string]) {
		pattern := transforms.Pattern[string]{Within: time.Hour}
		for _, word := range words {
			pattern.Steps = append(pattern.Steps, transforms.Step[string]{Name: word, Where: func(w string, _ transforms.Match[string]) bool { return w == word }})
		}
		together := transforms.KeyBy(c, func(string) string { return "all" })
		put(folder, transforms.MatchPattern(together, pattern, func(_ string, m transforms.Match[string]) string {
			found := ""
			for _, word := range words {
				found += m.Last(word)
			}
			return found
		}, model.Name("pattern")))
	}}
}

// The first version stops after reading a and b, of which its pattern matches only a. A later version whose pattern
// includes b must still find b in the restored state.
func TestChangedPatternUsesStoredState(t *testing.T) {
	for next, want := range map[string]string{"a b d": " abd", "a d": " ad", "b d": " bd", "a": " a"} {
		t.Run(next, func(t *testing.T) {
			folder := t.TempDir()
			if err := os.WriteFile(filepath.Join(folder, "in"), []byte("1000 a\n2000 b\n3000 x\n4000 x\n5000 d\n6000 x\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			o := checkpointingOptions(folder)
			o.SourceBatch = 1
			if err := patternVersion("a", "c", "d").run(t, folder, o, 4); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if err := patternVersion(strings.Fields(next)...).run(t, folder, o, -1); err != nil {
				t.Fatal(err)
			}
			if got := committed(t, folder); len(got) != 1 || !strings.HasSuffix(got[0], want) {
				t.Errorf("the second version found %q, want one match that ends with %q", got, want)
			}
		})
	}
}
