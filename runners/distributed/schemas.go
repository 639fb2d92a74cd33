package distributed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/objectstore"
)

// This file gives a program the schemas that its job has taken from databases; see package resolved.

// encodedSchemas returns the schemas for launched workers, or "". Flink may start those long after a migration.
func (j *job) encodedSchemas() string {
	if j.inferred == nil {
		return ""
	}
	text, _ := json.Marshal(j.inferred) // strings always have an encoding
	return string(text)
}

// StoredSchemas returns the inferred schemas of a launched worker's job, or else those of the savepoint to restore.
//
// Not for users.
func (r Runner) StoredSchemas(ctx context.Context) (all []resolved.Schema, err error) {
	if r.Launch != nil {
		err = json.Unmarshal([]byte(cmp.Or(r.Launch.schemas, "null")), &all)
		return all, err
	}
	if r.Savepoint == "" {
		return nil, nil
	}

	// Only Flink needs access to a savepoint, and its stages refuse columns that do not fit their state.
	record, err := readJobRecord(ctx, r.Savepoint)
	if err != nil {
		cmp.Or(r.Logger, slog.Default()).Warn("the stored columns of the job's tables are unknown, so they have the current columns of their databases",
			"savepoint", r.Savepoint, "error", err, "to do", "if a table has been migrated, run this program where it can read the savepoint, or declare the former columns")
	}
	return record.Inferred, nil
}

const (
	flinkMetadataFile = "_metadata"
	// maxScannedBytes limits the other files that readJobRecord reads. The state of a source is small, so Flink stores it in the
	// metadata or in one of the smallest files.
	maxScannedBytes = 64 << 20
)

// readJobRecord finds the record in a savepoint or retained checkpoint.
func readJobRecord(ctx context.Context, savepoint string) (record jobRecord, err error) {
	dir, err := openDirectory(ctx, strings.TrimSuffix(savepoint, "/"+flinkMetadataFile))
	if err != nil {
		return record, err
	}
	defer dir.Close()

	var files []objectstore.Object
	for file, err := range dir.List(ctx, "") {
		if err != nil {
			return record, err
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, b objectstore.Object) int { return cmp.Compare(a.Size, b.Size) })
	names := []string{flinkMetadataFile}
	var total int64
	for _, file := range files {
		total += file.Size
		if file.Name != flinkMetadataFile && total <= maxScannedBytes {
			names = append(names, file.Name)
		}
	}

	for _, name := range names {
		content, err := readObject(ctx, dir, name)
		if err != nil {
			return jobRecord{}, err
		}
		record.keepNewest(content)
	}
	if record.Program == "" {
		return record, errors.New("it is compressed, incremental, or from an earlier release")
	}
	return record, nil
}
