package pipeline

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/millrace/millrace/testing/nexmark"
)

// A queryRunner computes a query, which may write files to the given directory.
type queryRunner func(ctx context.Context, q nexmark.Query, c nexmark.Config, folder string) (nexmark.Result, error)

// runWithOutputDir runs q. For Q10, it provides a temporary directory and reads the result from the files in it.
func (run queryRunner) runWithOutputDir(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	if q != nexmark.Q10 {
		return run(ctx, q, c, "")
	}
	dir, err := os.MkdirTemp("", "nexmark-q10-")
	if err != nil {
		return nexmark.Result{}, fmt.Errorf("creating a directory for the bids: %w; set TMPDIR to a directory with enough free space", err)
	}
	defer os.RemoveAll(dir)
	result, err := run(ctx, q, c, dir)
	if err != nil {
		return nexmark.Result{}, err
	}
	files := os.DirFS(dir)
	names, err := fs.Glob(files, "*/*/bids*")
	for i := 0; err == nil && i < len(names); i++ {
		err = addFileRowsToResult(&result, files, names[i])
	}
	if err != nil {
		return nexmark.Result{}, fmt.Errorf("reading the bids in %s: %w", dir, err)
	}
	return result, nil
}

func addFileRowsToResult(result *nexmark.Result, files fs.FS, name string) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	dirRow := emptyRow.Text(path.Dir(name))
	lines := bufio.NewScanner(f)
	lines.Buffer(make([]byte, 1<<16), 1<<16)
	for lines.Scan() {
		result.Add(dirRow.Text(lines.Text()), 1)
	}
	return lines.Err()
}
