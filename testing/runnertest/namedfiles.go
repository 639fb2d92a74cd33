package runnertest

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/transforms"
)

func namedFilesCompleteAPartition(t *trial) {
	in, out := t.TempDir(), t.TempDir()
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(in, name), []byte(strings.Repeat(name+"\n", 3)), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	names := transforms.Map(t.read(new(feed).add(1, "a=0").add(70, "b=0")), func(r row) string { return filepath.Join(in, r.Key) })
	lines := transforms.Values(textio.ReadAll(names, textio.Options{}))
	byMinute := folders.By[string]{{Time: "2006-01-02T15-04", Marker: "_SUCCESS"}}
	textio.WriteBy(lines, filepath.Join(out, "lines"), byMinute, strings.ToUpper, textio.WriteOptions{})
	t.start()

	var markers []string
	t.await("the marker of the first minute", func() bool {
		markers, _ = filepath.Glob(filepath.Join(out, "*", "_SUCCESS"))
		return len(markers) > 0
	})
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(markers[0]), "lines*"))
	content := ""
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		content += string(data)
	}
	if len(markers) != 1 || content != "A\nA\nA\n" {
		t.Errorf("got the markers %q, and the first partition has %q", markers, content)
	}
}
