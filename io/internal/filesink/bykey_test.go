package filesink

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

var manyKeys = flag.Int("keys", 500, "the number of keys in TestManyKeys")

// lines returns a sink for lines of the form "key value". If byKey is true, the sink writes a directory per key.
func lines(path string, o Options, byKey bool) *Sink[string] {
	s := New(&Files{Name: "lines", Path: path, Options: o}, func() Encoder[string] {
		return func(dst []byte, v *string) ([]byte, error) { return append(append(dst, *v...), '\n'), nil }
	})
	if !byKey {
		return s
	}
	return s.By(folders.By[string]{{Name: "k", Key: func(line string) string { key, _, _ := strings.Cut(line, " "); return key }}})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func opened(t *testing.T, s *Sink[string]) sink.Writer[string] {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	check(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// writeRoundRobin writes one row per key in each round.
func writeRoundRobin(t *testing.T, w sink.Writer[string], keys, rounds int) {
	t.Helper()
	for i := range keys * rounds {
		line := fmt.Sprint(i%keys, " ", i/keys)
		check(t, w.Write(t.Context(), &line, &model.Meta{}))
	}
}

func prepare(t *testing.T, w sink.Writer[string]) []sink.Committable {
	t.Helper()
	data, err := w.Prepare(t.Context())
	check(t, err)
	return []sink.Committable{{Data: data}}
}

// readFileTree returns the contents of all files under dir, including hidden files.
func readFileTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

func rowsOf(key, rounds int) string {
	var b strings.Builder
	for i := range rounds {
		fmt.Fprintln(&b, key, i)
	}
	return b.String()
}

// openCountingBody is a file body that writes a footer and counts the open files.
type openCountingBody struct {
	plainBody
	open *atomic.Int32
}

func (c *openCountingBody) End() error {
	c.open.Add(-1)
	_, err := fmt.Fprint(c.w, c.size, " bytes]")
	return err
}

func TestAlternatingKeysGetOneFileEach(t *testing.T) {
	const keys, rounds, most = 12, 30_000, 3
	dir := t.TempDir()
	s := lines(dir+"/out", Options{Shards: 1, MaxOpenFiles: most}, true)
	var open atomic.Int32
	s.Files.Begin = func(file io.Writer) (Body, error) {
		if open.Add(1) > most {
			t.Error("too many files are open")
		}
		_, err := io.WriteString(file, "[")
		return &openCountingBody{plainBody{w: file}, &open}, err
	}
	w := opened(t, s)
	k := w.(*keyPartitionedWriter[string]).partitioner
	k.maxBufferedBytes = 1 << 20
	writeRoundRobin(t, w, keys, rounds)
	held := 0
	for _, f := range k.dirs {
		held += cap(f.bufferedRows)
	}
	if open.Load() != most || k.spill.size == 0 || held > k.maxBufferedBytes {
		t.Errorf("%d files are open, %d bytes are spilled, and %d are in memory", open.Load(), k.spill.size, held)
	}
	check(t, s.Commit(t.Context(), prepare(t, w)))
	files := readFileTree(t, dir)
	for key := range keys {
		rows := rowsOf(key, rounds)
		if got := files[fmt.Sprintf("k=%d/out", key)]; got != fmt.Sprint("[", rows, len(rows), " bytes]") || len(files) != keys {
			t.Fatalf("of %d files, the file for key %d has %d bytes: %.40q", len(files), key, len(got), got)
		}
	}
}

func TestManyKeys(t *testing.T) {
	keys := *manyKeys
	if thorough.Quick() {
		keys = maxInlineFiles + 36
	}
	dir := t.TempDir()
	s := lines(dir+"/out", Options{Shards: 1}, true)
	w := opened(t, s)
	writeRoundRobin(t, w, keys, 20)
	prepared := prepare(t, w)
	if n := len(prepared[0].Data); n > 400 {
		t.Errorf("the committable has %d bytes", n)
	}
	check(t, s.Commit(t.Context(), prepared))
	check(t, s.Commit(t.Context(), prepared))
	files := readFileTree(t, dir)
	for key := range keys {
		if got := files[fmt.Sprintf("k=%d/out", key)]; got != rowsOf(key, 20) || len(files) != keys {
			t.Fatalf("of %d files, the file for key %d contains %q", len(files), key, got)
		}
	}
}

func TestALargeCommittable(t *testing.T) {
	const keys = maxInlineFiles + 6
	begin := func(t *testing.T, dir string, keys int) (*Sink[string], []sink.Committable) {
		s := lines(dir+"/out", Options{Shards: 1, Overwrite: true}, true)
		w := opened(t, s)
		writeRoundRobin(t, w, keys, 1)
		return s, prepare(t, w)
	}
	wantFiles := func(t *testing.T, dir string, n int) {
		t.Helper()
		entries, _ := os.ReadDir(dir)
		if files := readFileTree(t, dir); len(files) != n || len(entries) != n {
			t.Errorf("got %d directories and the files %q, want %d", len(entries), files, n)
		}
	}
	t.Run("a retry completes a partial commit", func(t *testing.T) {
		dir := t.TempDir()
		s, prepared := begin(t, dir, keys)
		check(t, os.WriteFile(dir+"/k=40", nil, 0o666))
		if err := s.Commit(t.Context(), prepared); err == nil || !strings.Contains(err.Error(), "k=40") {
			t.Fatal("with a file in place of a directory:", err)
		}
		check(t, os.Remove(dir+"/k=40"))
		check(t, s.Commit(t.Context(), prepared))
		wantFiles(t, dir, keys)
	})
	t.Run("a missing file list means lost output", func(t *testing.T) {
		dir := t.TempDir()
		s, prepared := begin(t, dir, keys)
		check(t, os.Remove(dir+"/"+regexp.MustCompile(`"list":{"name":"(.*?)"`).FindStringSubmatch(string(prepared[0].Data))[1]))
		for range 2 {
			var gone *sink.MissingOutputError
			if err := s.Commit(t.Context(), prepared); !errors.As(err, &gone) || !gone.Lost {
				t.Errorf("Commit returned %v", err)
			}
		}
		_, err := s.Sweep(t.Context(), "0123456789abcdef")
		check(t, err)
		wantFiles(t, dir, 0)
	})
	t.Run("Abort leaves nothing", func(t *testing.T) {
		dir := t.TempDir()
		s, prepared := begin(t, dir, keys)
		check(t, s.Abort(t.Context(), prepared))
		wantFiles(t, dir, 0)
	})
	t.Run("Overwrite replaces an earlier job's directories", func(t *testing.T) {
		dir := t.TempDir()
		for _, n := range []int{keys, 2} {
			s, prepared := begin(t, dir, n)
			check(t, s.Commit(t.Context(), prepared))
			check(t, s.Commit(t.Context(), prepared))
			wantFiles(t, dir, n)
		}
		if _, err := lines(dir+"/out", Options{Shards: 1}, true).Open(t.Context(), sink.Shard{Of: 1}); err == nil || !strings.Contains(err.Error(), "already exists") {
			t.Errorf("without Overwrite: %v", err)
		}
	})
}

// Existing checkpoints contain committables in this format, and output directories contain file lists in this format.
func TestACommittableOfVersion3(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		".out.0000000000000001.tmp": "a\n", ".out.0000000000000002.tmp": "b\n",
		".out.0000000000000003.tmp": `{"v":2,"files":[{"temporary":".out.0000000000000001.tmp","final":"k=a/out","size":2,"crc32c":0}]}`,
	} {
		check(t, os.WriteFile(dir+"/"+name, []byte(content), 0o666))
	}
	const data = `{"v":3,"files":[{"temporary":".out.0000000000000002.tmp","final":"k=b/out","size":2,"crc32c":0}],"list":{"name":".out.0000000000000003.tmp","files":1,"crc32c":173641498}}`
	s := lines(dir+"/out", Options{Shards: 1}, true)
	wantElsewhere(t, s.Commit(t.Context(), []sink.Committable{{Data: []byte(`{"v":2,"files":[{"temporary":".out.0000000000000001.tmp","final":"../out","size":2,"crc32c":0}]}`)}}), "does not match this sink's file names")
	check(t, s.Commit(t.Context(), []sink.Committable{{Data: []byte(data)}}))
	if got := fmt.Sprintf("%q", readFileTree(t, dir)); got != `map["k=a/out":"a\n" "k=b/out":"b\n"]` {
		t.Error(got)
	}
}

func TestFilesEndAtASize(t *testing.T) {
	for in, byKey := range map[string]bool{"": false, "k=0/": true} {
		dir := t.TempDir()
		s := lines(dir+"/out", Options{Shards: 1, MaxFileBytes: 10}, byKey)
		s.Files.Header = []byte("h\n")
		w := opened(t, s)
		for _, rounds := range []int{5, 2} {
			writeRoundRobin(t, w, 1, rounds)
			check(t, s.Commit(t.Context(), prepare(t, w)))
		}
		writeRoundRobin(t, w, 1, 5) // these records are never prepared
		check(t, w.Close())
		want := map[string]string{
			in + "out": "h\n0 0\n0 1\n", in + "out-part-00000_00001": "h\n0 2\n0 3\n", in + "out-part-00000_00002": "h\n0 4\n",
			in + "out-part-00001": "h\n0 0\n0 1\n",
		}
		if got := readFileTree(t, dir); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func folderOf(l directoryLevel, key string) string {
	l.byKey = true
	return strings.TrimSuffix(string(appendDirName(nil, &newDirNamers([]directoryLevel{l}, nil)[0], key)), "/")
}

func TestTheNamesOfKeys(t *testing.T) {
	for key, want := range map[string]string{
		"ada_1.b-c": "ada_1.b-c", "Ada": "%41da", "a/b": "a%2Fb", `a\b`: "a%5Cb", "..": "%2E%2E", ".git": "%2Egit", "_x": "%5Fx", "-rf": "%2Drf",
		"a.": "a%2E", "a ": "a%20", "\x00": "%00", "\xff": "%FF", "%41": "%2541", "a=b": "a%3Db", "": hive.DefaultPartition,
		"\u00e9": "%C3%A9", "e\u0301": "e%CC%81", "nul": "%6Eul", "com1.txt": "%63om1.txt", "null": "null", "com": "com",
		strings.Repeat("a", 1000): strings.Repeat("a", 135) + "~41edece42d63e8d9bf515a9ba6932e1c20cbc9f5a5d134645adb5db1b9737ea3",
	} {
		if got := folderOf(directoryLevel{}, key); got != want {
			t.Errorf("%.20q maps to directory %s, want %s", key, got, want)
		}
	}
	if got := folderOf(directoryLevel{name: "c", keepCase: true}, "CON") + " " + folderOf(directoryLevel{keepCase: true}, "CON"); got != "c=CON %43ON" {
		t.Error("with KeepCase:", got)
	}
}

func TestNoTwoKeysShareAName(t *testing.T) {
	safe := regexp.MustCompile(`^[a-z0-9%]([a-zA-F0-9%._~-]{0,198}[a-zA-F0-9_-])?$`)
	pieces := rapid.SampledFrom([]string{"a", "A", ".", "/", "%", "41", "~", "_", "\x00", "\xff", "é", "con", hive.DefaultPartition, strings.Repeat("a", 99)})
	rapid.Check(t, func(t *rapid.T) {
		keys := map[string]string{}
		for _, parts := range rapid.SliceOfN(rapid.SliceOfN(pieces, 0, 5), 50, 50).Draw(t, "keys") {
			key := strings.Join(parts, "")
			name := folderOf(directoryLevel{}, key)
			if other, ok := keys[strings.ToLower(name)]; ok && other != key {
				t.Fatalf("%q and %q both map to directory %s", key, other, name)
			}
			keys[strings.ToLower(name)] = key
			if back, err := url.PathUnescape(name); key != "" && (err != nil || !safe.MatchString(name) || back != key && !strings.Contains(name, "~")) {
				t.Fatalf("%q maps to directory %s", key, name)
			}
		}
	})
}
