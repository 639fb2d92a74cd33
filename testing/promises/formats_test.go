package promises

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/checkpoint"
)

func TestEveryCheckpointFormatHasASample(t *testing.T) {
	for _, format := range checkpoint.Formats {
		t.Run(format.Sample, func(t *testing.T) {
			p := place{T: t, dir: t.TempDir()}
			p.must(unpack(filepath.Join("testdata", format.Sample+".tar.zst"), p.dir))
			manifests, _ := filepath.Glob(p.path("state/checkpoints/*/manifest.json"))

			var numbers []int
			for _, path := range manifests {
				content, err := os.ReadFile(path)
				p.must(err)
				var m struct{ Format int }
				p.must(json.Unmarshal(content, &m))
				numbers = append(numbers, m.Format)
			}
			if !slices.Contains(numbers, format.Number) {
				t.Errorf("its checkpoints have the formats %v, want %d", numbers, format.Number)
			}
		})
	}
}
