package clickhouseio_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc64"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
)

var kills = flag.Int("kills", 5, "how many processes are killed")

const inputLines, keys = 2500, 83

// lineDelay keeps checkpoints small. A kill follows one or two checkpoints, so if they covered the whole input, each
// kill would cost a complete run and its repetition.
const lineDelay = 4 * time.Millisecond

func isMirrored(sum int) bool { return sum%3 != 0 } // so rows are repeatedly deleted and inserted again

var (
	appending = killtest.Program{Name: "append", Outputs: []string{"rows"}, Run: func(dir string) error {
		var want strings.Builder
		for n := range inputLines {
			fmt.Fprintf(&want, "%d\t0\n", n)
		}
		distinct := ""
		if version, _ := ch.Query("SELECT version()"); strings.HasPrefix(version, "18.") {
			distinct = "DISTINCT "
		}
		return runAndCompare(dir, nil, "SELECT "+distinct+"id, total FROM %s ORDER BY id", want.String(), func(numbers model.PCollection[int]) model.PCollection[item] {
			return transforms.Map(numbers, func(n int) item { return item{ID: n} })
		})
	}}
	mirroring = killtest.Program{Name: "mirror", Outputs: []string{"rows"}, Run: func(dir string) error {
		var sums [keys]int
		for n := range inputLines {
			sums[n%keys] += n
		}
		var want strings.Builder
		for key, sum := range sums {
			if isMirrored(sum) {
				fmt.Fprintf(&want, "%d\t%d\n", key, sum)
			}
		}
		return runAndCompare(dir, []string{"id"}, "SELECT id, total FROM %s FINAL WHERE is_deleted = 0 ORDER BY id", want.String(), func(numbers model.PCollection[int]) model.PCollection[item] {
			rows := transforms.Table(transforms.KeyBy(numbers, func(n int) int { return n }))
			sums := transforms.CombinePerKey(transforms.Map(rows, func(kv model.KV[int, int]) model.KV[int, int] {
				return model.KV[int, int]{Key: kv.Key % keys, Value: kv.Value}
			}), transforms.Sum[int])
			items := transforms.Map(sums, func(kv model.KV[int, int]) item { return item{kv.Key, kv.Value} })
			return transforms.Filter(items, func(i item) bool { return isMirrored(i.Total) })
		})
	}}
)

func TestMain(m *testing.M) { os.Exit(killtest.Main(m, appending, mirroring)) }

func tableOf(dir string) string {
	return fmt.Sprint("killed", crc64.Checksum([]byte(dir), crc64.MakeTable(crc64.ISO)))
}

func runAndCompare(dir string, key []string, query, want string, build func(model.PCollection[int]) model.PCollection[item]) error {
	var p model.Pipeline
	numbers := transforms.TryMap(textio.Read(&p, filepath.Join(dir, "in*"), textio.Options{}), func(_ context.Context, line string) (int, error) {
		time.Sleep(lineDelay)
		return strconv.Atoi(line)
	})
	o := options(tableOf(dir), key...)
	o.MaxRows = 8 + os.Getpid()%10 // each process has another limit
	o.Client = &http.Client{Transport: insertMarker(dir)}
	transforms.Write(build(numbers), clickhouseio.Sink[item](o))
	r := direct.Runner{Parallelism: 2, SourceBatch: 24, Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: 5 * time.Millisecond}}
	if _, err := r.Run(context.Background(), &p); err != nil {
		return err
	}
	got, err := ch.Query(fmt.Sprintf(query, o.Table))
	if err != nil {
		return err
	} else if got+"\n" != want {
		return fmt.Errorf("the table's %d rows differ from the %d expected ones", strings.Count(got, "\n")+1, strings.Count(want, "\n"))
	}
	return os.WriteFile(filepath.Join(dir, "rows"), []byte(want), 0o666)
}

// An insertMarker keeps a subdirectory for the duration of each insert, so that a kill leaves it behind.
type insertMarker string

func (dir insertMarker) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("query") {
		marker, err := os.MkdirTemp(string(dir), fmt.Sprintf("pending-%d.", os.Getpid()))
		if err != nil {
			return nil, err
		}
		defer os.Remove(marker)
	}
	return http.DefaultTransport.RoundTrip(r)
}

func testKills(t *testing.T, p killtest.Program, definition string) {
	var dirs []string
	p.Prepare = func(dir string) error {
		ch.Must(t, "CREATE TABLE "+tableOf(dir)+" "+definition)
		t.Cleanup(func() { ch.Must(t, "DROP TABLE "+tableOf(dir)) })
		dirs = append(dirs, dir)
		var lines [2][]byte // a file for each task
		for n := range inputLines {
			lines[n*2/inputLines] = fmt.Appendln(lines[n*2/inputLines], n)
		}
		return errors.Join(os.WriteFile(filepath.Join(dir, "in0"), lines[0], 0o666), os.WriteFile(filepath.Join(dir, "in1"), lines[1], 0o666))
	}
	p.Test(t, *kills)
	interrupted := map[string]bool{}
	for _, dir := range dirs {
		markers, _ := filepath.Glob(filepath.Join(dir, "pending-*"))
		for _, m := range markers {
			interrupted[strings.TrimSuffix(m, filepath.Ext(m))] = true
		}
	}
	t.Logf("%d kills interrupted an insert", len(interrupted))
	if *kills >= 50 && len(interrupted) < *kills/20 {
		t.Error("too few kills interrupted an insert")
	}
}

func TestKilledProcessesAppendEachRow(t *testing.T) {
	testKills(t, appending, ch.Appended(t, "id Int64, total Int64", "PARTITION BY id % 2 ORDER BY id"))
}

func TestKilledProcessesMirrorATable(t *testing.T) {
	testKills(t, mirroring, ch.Mirrored(t, "id Int64, total Int64", "PARTITION BY id % 2 ORDER BY id"))
}
