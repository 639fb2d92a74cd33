package archives

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type (
	texts = model.PCollection[string]
	note  struct{ Text string }
)

// A format writes files of notes, and reads them. Its read function returns the name of the file for each row.
type format struct {
	encode func(t *testing.T, notes []string) []byte
	read   func(names texts, opts ...model.Option) texts
}

// maxNoteBytes lets a test put an unreadable row into a file of any format.
const maxNoteBytes = 1000

func linesOf(header, layout string) func(*testing.T, []string) []byte {
	return func(_ *testing.T, notes []string) []byte {
		content := []byte(header)
		for _, text := range notes {
			content = fmt.Appendf(content, layout, text)
		}
		return content
	}
}

var formats = map[string]format{
	"text": {linesOf("", "%s\n"), func(names texts, opts ...model.Option) texts {
		return transforms.Keys(textio.ReadAll(names, textio.Options{MaxLineBytes: maxNoteBytes}, opts...))
	}},
	// The rows of these two formats do not correspond to lines.
	"csv": {linesOf("Text\n", "\"%s\n\"\n\n"), func(names texts, opts ...model.Option) texts {
		return transforms.Keys(csvio.ReadAll(names, csvio.Options[note]{MaxRecordBytes: maxNoteBytes}, opts...))
	}},
	"json": {linesOf("", "{\"Text\":%q}\n\n"), func(names texts, opts ...model.Option) texts {
		return transforms.Keys(jsonio.ReadAll(names, jsonio.Options[note]{MaxRecordBytes: maxNoteBytes}, opts...))
	}},
	"parquet": {encodeParquet, func(names texts, opts ...model.Option) texts {
		return transforms.Keys(parquetio.ReadAll(names, parquetio.Options[note]{MaxRowBytes: maxNoteBytes}, opts...))
	}},
}

func encodeParquet(t *testing.T, notes []string) []byte {
	path := filepath.Join(t.TempDir(), "notes")
	var rows []note
	for _, text := range notes {
		rows = append(rows, note{text})
	}
	check(t, run(t, func(p *model.Pipeline) {
		parquetio.Write(transforms.Create(p, rows...), path, parquetio.WriteOptions{Shards: 1})
	}))
	return readMatching(t, path+"*")
}

func readMatching(t *testing.T, pattern string) (all []byte) {
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		check(t, err)
		all = append(all, content...)
	}
	return all
}

// notesOf returns notes that hardly compress.
func notesOf(count int) (notes []string) {
	for i := range uint64(count) {
		notes = append(notes, fmt.Sprintf("%x", i*i*0x9e3779b97f4a7c15))
	}
	return notes
}

func gzipped(content []byte) []byte {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.Write(content)
	z.Close()
	return packed.Bytes()
}

func firstHalf(content []byte) []byte { return content[:len(content)/2] }

// writeUploads writes the file "good", which has three rows, and bad files. It returns a part of the error of each bad file.
func writeUploads(t *testing.T, name string) (causes map[string]string) {
	t.Chdir(t.TempDir())
	encode := formats[name].encode
	check(t, os.WriteFile("good", encode(t, notesOf(3)), 0o666))
	check(t, os.WriteFile("cut", firstHalf(gzipped(encode(t, notesOf(20_000)))), 0o666))
	check(t, os.Mkdir("directory", 0o777))
	causes = map[string]string{"cut": "is truncated", "directory": "is not a regular file", "missing": "missing"}
	switch name {
	case "csv":
		check(t, os.WriteFile("header", []byte("Other\n1\n"), 0o666))
		causes["header"] = "Text"
	case "parquet": // has its own compression
		causes["cut"] = "Parquet"
	}
	return causes
}

func uploadNames(p *model.Pipeline, causes map[string]string) texts {
	names := []string{"good"}
	for name := range causes {
		names = append(names, name)
	}
	slices.Sort(names)
	return transforms.Create(p, names...)
}

// checkFailed compares the failed files with the rows, each of which is the name of its file.
func checkFailed(t *testing.T, failed []files.FailedFile, causes map[string]string, rows []string) {
	t.Helper()
	counts := map[string]int64{}
	for _, name := range rows {
		counts[name]++
	}
	if len(failed) != len(causes) || counts["good"] != 3 {
		t.Errorf("got the rows %v and the failed files %+v, want 3 good rows and %v", counts, failed, causes)
	}
	for _, f := range failed {
		want, ok := causes[f.Name]
		if !ok || !strings.Contains(f.Cause, want) || f.Rows != counts[f.Name] {
			t.Errorf("got %+v, want %d rows and a cause with %q", f, counts[f.Name], want)
		}
	}
}

func valuesOf[T any](c *streamtest.Captured[T]) (values []T) {
	for _, e := range c.Elements() {
		values = append(values, e.Value)
	}
	return values
}

func TestFailedFilesHaveACauseAndACount(t *testing.T) {
	for name, f := range formats {
		t.Run(name, func(t *testing.T) {
			causes := writeUploads(t, name)
			var failed files.FailedFiles
			rows := streamtest.Capture(f.read(uploadNames(new(model.Pipeline), causes), failed.To()))
			got := valuesOf(streamtest.Collect(t, failed.Collection()))
			checkFailed(t, got, causes, valuesOf(rows))
		})
	}
}

// A text sink rejects line breaks, and a database rejects NUL, invalid UTF-8 and long values.
func TestACauseIsOneShortLine(t *testing.T) {
	type pair struct{ A, B string }
	t.Chdir(t.TempDir())
	check(t, os.WriteFile("two errors", []byte("x,y\n1,2\n"), 0o666))
	check(t, os.WriteFile("long header", []byte(strings.Repeat("x", 10_000)+"\n1\n"), 0o666))

	var failed files.FailedFiles
	names := transforms.Create(new(model.Pipeline), "two errors", "long header", "a\x00\xff\r")
	csvio.ReadAll(names, csvio.Options[pair]{}, failed.To())
	got := valuesOf(streamtest.Collect(t, failed.Collection()))
	if len(got) != 3 {
		t.Errorf("got %d failed files, want 3", len(got))
	}
	for _, f := range got {
		if strings.ContainsAny(f.Cause, "\r\n\x00") || !utf8.ValidString(f.Cause) || utf8.RuneCountInString(f.Cause) > 2000 {
			t.Errorf("%q has the cause %.200q of %d bytes", f.Name, f.Cause, len(f.Cause))
		}
	}
}

func TestAnEmptyNameIsAFailedFile(t *testing.T) {
	var failed files.FailedFiles
	formats["text"].read(transforms.Create(new(model.Pipeline), ""), failed.To())
	got := valuesOf(streamtest.Collect(t, failed.Collection()))
	if len(got) != 1 || !strings.Contains(got[0].Cause, "name is empty") {
		t.Errorf("got %+v, want one file with an empty name", got)
	}
}

func TestAFileThatNoOutputRecordsIsADataWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		allowsMissing, collects, consumes bool
		want                              string
	}{
		"allowed":    {allowsMissing: true, want: "file-skipped lost 2"},
		"unconsumed": {collects: true, want: "file-skipped lost 2"},
		"consumed":   {collects: true, consumes: true},
	} {
		var p model.Pipeline
		var failed files.FailedFiles
		var opts []model.Option
		if c.collects {
			opts = append(opts, failed.To())
		}
		lines := textio.ReadAll(transforms.Create(&p, "a", "b"), textio.Options{AllowNoFiles: c.allowsMissing}, opts...)
		writeRows(transforms.Keys(lines))
		if c.consumes {
			transforms.ForEach(failed.Collection(), func(files.FailedFile) {})
		}
		report, err := direct.Runner{Logger: quiet}.Run(t.Context(), &p)
		check(t, err)

		got := ""
		for _, w := range report.DataWarnings {
			got += fmt.Sprint(w.Code, " ", w.Effect, " ", w.Count)
		}
		if got != c.want {
			t.Errorf("%s: got the warnings %q, want %q", name, got, c.want)
		}
	}
}

func TestKafkaRunnerCollectsFailedFiles(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1))
	defer broker.Close()
	uploads := archivejob.NewUploads(t)
	var p model.Pipeline
	uploads.Build(&p)
	r := kafka.Runner{
		Brokers: broker.ListenAddrs(), App: "uploads", KeyGroups: 2, CommitEvery: 100 * time.Millisecond,
		SessionTimeout: time.Minute, Restart: restart.None{}, Logger: quiet,
	}
	_, err := r.Run(t.Context(), &p)
	check(t, err)
	uploads.Check(t)
}

// quarantinedIn returns the quarantine records of a state directory as failed files.
func quarantinedIn(t *testing.T, stateDir string) (failed []files.FailedFile) {
	for line := range bytes.Lines(readMatching(t, filepath.Join(stateDir, "set-aside", "*.jsonl"))) {
		var record struct {
			Error   string
			Element files.FailedFile
		}
		check(t, json.Unmarshal(line, &record))
		record.Element.Cause = record.Error
		failed = append(failed, record.Element)
	}
	return failed
}

func writtenRows(t *testing.T) []string { return strings.Fields(string(readMatching(t, "out/rows*"))) }

func writeRows(rows texts) {
	textio.Write(rows, "out/rows", textio.WriteOptions{}, model.Name("rows"))
}

var restartAtOnce = restart.FixedDelay{Attempts: 20}

func TestQuarantineCoversFailedFiles(t *testing.T) {
	for name, f := range formats {
		t.Run(name, func(t *testing.T) {
			causes := writeUploads(t, name)
			var p model.Pipeline
			writeRows(f.read(uploadNames(&p, causes)))
			r := direct.Runner{Parallelism: 2, Logger: quiet, Restart: restartAtOnce, QuarantineAfter: 2, Checkpoints: direct.Checkpoints{Dir: "state"}}
			_, err := r.Run(t.Context(), &p)
			check(t, err)
			checkFailed(t, quarantinedIn(t, "state"), causes, writtenRows(t))
		})
	}
}

func TestKafkaRunnerQuarantinesFailedFiles(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1))
	defer broker.Close()
	t.Chdir(t.TempDir())
	check(t, os.WriteFile("good", []byte("a\nb\nc\n"), 0o666))

	var p model.Pipeline
	writeRows(formats["text"].read(transforms.Create(&p, "missing", "good")))
	r := kafka.Runner{
		Brokers: broker.ListenAddrs(), App: "uploads", KeyGroups: 2, CommitEvery: 100 * time.Millisecond,
		SessionTimeout: time.Minute, Restart: restartAtOnce, QuarantineAfter: 1, Logger: quiet,
	}
	report, err := r.Run(t.Context(), &p)
	check(t, err)
	if rows := writtenRows(t); len(rows) != 3 || report.SetAside != 1 {
		t.Errorf("got the rows %q and %d quarantined files, want 3 rows and 1 file", rows, report.SetAside)
	}
}

// The simulation crashes between chunks of three rows, and compares the outputs with those of a run without crashes.
func TestTheCountOfRowsSurvivesCrashes(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, f := range formats {
		notes := append(notesOf(20), strings.Repeat("x", 2*maxNoteBytes), "unread")
		check(t, os.WriteFile(name, f.encode(t, notes), 0o666))
		build := func(p *model.Pipeline) model.PCollection[files.FailedFile] {
			var failed files.FailedFiles
			f.read(transforms.Create(p, name), failed.To())
			return failed.Collection()
		}
		t.Run(name, func(t *testing.T) {
			if got := valuesOf(streamtest.Collect(t, build(new(model.Pipeline)))); len(got) != 1 || got[0].Rows != 20 {
				t.Errorf("got %+v, want a failure after 20 rows", got)
			}
			simulate.Run(t, func(p *model.Pipeline) { simulate.Output(build(p)) }, simulate.Seeds(thorough.Size(5, 20)))
		})
	}
}

// getStuckWithinAFile runs a job that commits a part of the file "cut", and then fails on that file.
func getStuckWithinAFile(t *testing.T, r direct.Runner, build func(read func(texts) texts) *model.Pipeline) error {
	var isCommitted atomic.Bool
	awaitCommit := func(name string) string {
		if name == "cut" && !isCommitted.Load() {
			isCommitted.Store(slices.Contains(writtenRows(t), "cut"))
			time.Sleep(time.Millisecond)
		}
		return name
	}
	_, err := r.Run(t.Context(), build(func(names texts) texts {
		return transforms.Map(formats["csv"].read(names), awaitCommit, model.Name("slow"))
	}))
	if !isCommitted.Load() {
		t.Fatalf("the job ended with %v, before it committed a part of the file", err)
	}
	return err
}

func TestAStuckJobContinuesWithEachRemedy(t *testing.T) {
	causes := map[string]string{"cut": "is truncated"}
	build := func(read func(texts) texts) *model.Pipeline {
		var p model.Pipeline
		writeRows(read(uploadNames(&p, causes)))
		return &p
	}
	remedies := map[string]func(*testing.T, direct.Runner) []files.FailedFile{
		"pass a files.FailedFiles to ReadAll": func(t *testing.T, r direct.Runner) (got []files.FailedFile) {
			var failed files.FailedFiles
			p := build(func(names texts) texts { return formats["csv"].read(names, failed.To()) })
			transforms.ForEach(failed.Collection(), func(f files.FailedFile) { got = append(got, f) })
			_, err := r.Run(t.Context(), p)
			check(t, err)
			return got
		},
		"restart with -quarantine-after 1": func(t *testing.T, r direct.Runner) []files.FailedFile {
			r.QuarantineAfter = 1
			_, err := r.Run(t.Context(), build(func(names texts) texts { return formats["csv"].read(names) }))
			check(t, err)
			return quarantinedIn(t, "state")
		},
	}
	for advice, apply := range remedies {
		t.Run(advice, func(t *testing.T) {
			writeUploads(t, "csv")
			r := direct.Runner{Parallelism: 1, Logger: quiet, Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: "state", Every: 10 * time.Millisecond}}
			if err := getStuckWithinAFile(t, r, build); err == nil || !strings.Contains(err.Error(), advice) {
				t.Fatalf("got %v, want an error with %q", err, advice)
			}
			failed := apply(t, r)
			checkFailed(t, failed, causes, writtenRows(t))
		})
	}
}

// A failingStore is a bucket in memory that fails all requests from some point on.
type failingStore struct {
	objectstore.FileBucket
	scheme    string
	err       error
	remaining atomic.Int64 // requests that succeed
}

func newFailingStore(t *testing.T) *failingStore {
	bucket, err := objectstore.Open(t.Context(), "mem://"+rand.Text())
	check(t, err)
	s := &failingStore{FileBucket: bucket.(objectstore.FileBucket), scheme: "failing" + strings.ToLower(rand.Text())}
	objectstore.Register(s)
	return s
}

func (s *failingStore) Schemes() []string { return []string{s.scheme} }

func (s *failingStore) Open(context.Context, *url.URL) (objectstore.Bucket, error) {
	return failingBucket{s.FileBucket, s}, nil
}

type failingBucket struct {
	objectstore.FileBucket
	store *failingStore
}

func (b failingBucket) Stat(ctx context.Context, name string) (objectstore.File, bool, error) {
	if b.store.remaining.Add(-1) < 0 {
		return objectstore.File{}, false, b.store.err
	}
	return b.FileBucket.Stat(ctx, name)
}

func (b failingBucket) OpenRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if b.store.remaining.Add(-1) < 0 {
		return nil, b.store.err
	}
	return b.FileBucket.OpenRange(ctx, name, offset, length)
}

// The store fails at each request in turn, because every decoder must pass on the error without disguising it.
func TestAFailingStoreIsNotAFailedFile(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	store := newFailingStore(t)
	for name, f := range formats {
		content := f.encode(t, notesOf(40_000))
		if name == "csv" {
			content = gzipped(content)
		}
		check(t, store.Put(t.Context(), name, bytes.NewReader(content)))
		for _, store.err = range []error{refused, errors.New("the credentials have expired")} {
			for requests := int64(0); ; requests++ {
				store.remaining.Store(requests)
				var p model.Pipeline
				var failed files.FailedFiles
				f.read(transforms.Create(&p, store.scheme+"://uploads/"+name), failed.To())
				transforms.ForEach(failed.Collection(), func(f files.FailedFile) { t.Errorf("after %d requests: got %+v", requests, f) })
				_, err := direct.Runner{Parallelism: 1, Logger: quiet, Restart: restart.None{}}.Run(t.Context(), &p)
				if store.remaining.Load() >= 0 {
					check(t, err)
					break
				}

				isExempt := errors.As(err, new(interface{ NotCausedByElement() }))
				if !isExempt || outage.Is(err) != (store.err == error(refused)) {
					t.Errorf("%s, after %d requests: got %v, want the error %q, exempt from quarantine", name, requests, err, store.err)
				}
			}
		}
	}
}

func TestAMissingDriverIsNotAFailedFile(t *testing.T) {
	if slices.Contains(objectstore.Schemes(), "azblob") {
		t.Fatal("this test needs a scheme without a driver")
	}
	err := run(t, func(p *model.Pipeline) {
		var failed files.FailedFiles
		formats["text"].read(transforms.Create(p, "azblob://uploads/a"), failed.To())
		transforms.ForEach(failed.Collection(), func(f files.FailedFile) { t.Errorf("got %+v", f) })
	})
	if err == nil || !strings.Contains(err.Error(), "has no driver") {
		t.Errorf("got %v, want an error about the driver", err)
	}
}

func TestMistakesWithFailedFiles(t *testing.T) {
	read := formats["text"].read
	for want, build := range map[string]func(texts, model.Option){
		"pass only one":             func(names texts, to model.Option) { read(names, to, to) },
		"declare one per transform": func(names texts, to model.Option) { read(read(names, to), to) },
		"pass the option to the ReadAll": func(names texts, to model.Option) {
			textio.Read(names.Pipeline(), "*", textio.Options{}, to)
		},
	} {
		var p model.Pipeline
		var failed files.FailedFiles
		build(transforms.Create(&p, "a"), failed.To())
		failed.Collection()
		if err := p.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
