package filesource

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// A tableFormat describes a lakehouse format, whose log specifies which data files and rows are current. The data files also
// contain deleted, superseded and uncommitted rows.
type tableFormat struct {
	name string
	// logDir is the child of the table root that holds the log, and logFilePattern matches a name inside it.
	logDir         string
	logFilePattern *regexp.Regexp
	// exportAdvice describes how to export the table's current snapshot, for use in an error message.
	exportAdvice string
}

var tableFormats = []tableFormat{
	{"a Delta Lake", "_delta_log", regexp.MustCompile(`^\d{20}\.`), "Spark, or DeltaTable(path).to_pyarrow_table() of the Python package deltalake"},
	{"an Apache Iceberg", "metadata", regexp.MustCompile(`^(v\d+|\d+-[0-9a-f-]+)(\.gz)?\.metadata\.json(\.gz)?$`), "Spark, or table.scan().to_arrow() of PyIceberg"},
	{"an Apache Hudi", ".hoodie", regexp.MustCompile(`^hoodie\.properties$`), "Spark"},
}

// RejectLakehouseTables makes it an error to list a file of a Delta Lake, Iceberg or Hudi table. A connector calls it before it
// hands out the source.
func RejectLakehouseTables(s *Files) {
	s.cachedStore = &tableRejectingStore{store: s.store(), files: s}
}

// tableRejectingStore is a store whose list method fails if a file belongs to a Delta Lake, Iceberg or Hudi table.
type tableRejectingStore struct {
	store
	files *Files
	mu    sync.Mutex
	// checkedFiles holds the files of the last listing, so that a poll without new files makes no further requests.
	checkedFiles map[string]bool
	warnOnce     sync.Once
}

func (g *tableRejectingStore) list(ctx context.Context, pattern string, mayChange bool) ([]Info, error) {
	found, err := g.store.list(ctx, pattern, mayChange)
	if err != nil {
		return nil, err
	}
	return g.rejectTableFiles(ctx, found, mayChange)
}

// rejectTableFiles returns found, or an error if one of its files belongs to a table.
func (g *tableRejectingStore) rejectTableFiles(ctx context.Context, found []Info, mayChange bool) ([]Info, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var roots []string
	listed, seen := make(map[string]bool, len(found)), map[string]bool{}
	for _, file := range found {
		if listed[file.Path] = true; g.checkedFiles[file.Path] {
			continue
		}
		for _, dir := range g.ancestors(file.Path) {
			if !seen[dir] {
				seen[dir], roots = true, append(roots, dir)
			}
		}
	}
	errs := make([]error, len(roots))
	var probes errgroup.Group
	probes.SetLimit(32)
	for i, root := range roots {
		probes.Go(func() error { errs[i] = g.checkNotTableRoot(ctx, root); return nil })
	}
	_ = probes.Wait() // report the first error in list order, so that every attempt names the same table
	if err := cmp.Or(ctx.Err(), cmp.Or(errs...)); err != nil {
		return nil, err
	}
	if mayChange {
		g.checkedFiles = listed
	}
	return found, nil
}

// ancestors returns the directories above a file, each with a trailing separator. A pattern may begin below the
// table root, or reach the table through a symbolic link.
func (g *tableRejectingStore) ancestors(path string) (dirs []string) {
	if !g.isRemote() {
		path = resolvePath(path)
	}
	dir, names := segmentsOf(path)
	for _, name := range names {
		dirs = append(dirs, dir)
		dir += name + separatorOf(path)
	}
	return dirs
}

// checkNotTableRoot returns an error if dir is the root of a table.
func (g *tableRejectingStore) checkNotTableRoot(ctx context.Context, dir string) error {
	for _, format := range tableFormats {
		marker, err := g.findFirst(ctx, dir+format.logDir+separatorOf(dir), func(path string) bool { return format.logFilePattern.MatchString(filepath.Base(path)) })
		if marker != "" {
			return fmt.Errorf("%s is %s table (it has %s), and its data files include rows that were deleted, updated or never committed; "+
				"export the current snapshot to Parquet files outside the table with %s, or set %s to read every data file as it is",
				dir, format.name, strings.TrimPrefix(marker, dir), format.exportAdvice, g.files.language().Pick("IgnoreTableLog", "ignore_table_log"))
		}
		if err != nil && ctx.Err() == nil { // the credentials may be limited to the directory of the pattern
			g.warnOnce.Do(func() {
				ctxlog.FromContext(ctx).Warn("cannot check whether the files belong to a Delta Lake, Iceberg or Hudi table; if they do, deleted rows are read too", "directory", dir, "error", err)
			})
		}
	}
	return nil
}

// findFirst returns the path of a file in dir that satisfies the predicate, or "".
func (g *tableRejectingStore) findFirst(ctx context.Context, dir string, wanted func(path string) bool) (path string, err error) {
	if b, ok := g.store.(*bucketStore); ok {
		return b.findFirst(ctx, dir, wanted)
	}
	_, err = g.listDir(ctx, dir, func(candidate string) bool {
		if path == "" && wanted(candidate) {
			path = candidate
		}
		return false
	})
	return path, err
}
