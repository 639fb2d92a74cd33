package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/durable"
	"github.com/millrace/millrace/model"
)

// This file keeps the progress of an upgrade in its directory.

// The steps of an upgrade, in order. Their numbers are stored.
const (
	stepSave = iota + 1
	stepRecord
	stepRelease
	stepRebuild
	stepDelete
	stepRestore
)

const progressFileName = "upgrade.json"

// upgradeProgress is the content of the progress file.
type upgradeProgress struct {
	App       string `json:"app"`
	KeyGroups int    `json:"keyGroups"`
	// Done is the last completed step.
	Done int `json:"done"`
	// Skipping names the transforms whose failing rows the saving worker has quarantined.
	Skipping []string `json:"skipping,omitempty"`
	// Failing has the rows that the old program withholds.
	Failing savedFailingRows `json:"failing,omitzero"`
	// Program identifies the program for which the state is rebuilt.
	Program string `json:"program,omitempty"`
}

// An upgrade is a process's part of an upgrade. It holds the lock of the directory.
type upgrade struct {
	runner   Runner
	pipeline *model.Pipeline
	dir      string // absolute, because the application records it
	lock     io.Closer
	progress upgradeProgress
	// skipsRows is set if the saving worker quarantines the rows of tables on which a function fails.
	skipsRows bool
}

// An upgradeStep is an action that may be repeated until it has succeeded once.
type upgradeStep struct {
	number   int
	activity string
	run      func(context.Context) error
}

// IsUpgradeComplete reports whether [Runner.CompleteUpgrade] has succeeded with the given directory.
func IsUpgradeComplete(dir string) (bool, error) {
	progress, err := readUpgradeProgress(dir)
	return progress.Done == stepRestore, err
}

func readUpgradeProgress(dir string) (progress upgradeProgress, err error) {
	content, err := os.ReadFile(filepath.Join(dir, progressFileName))
	if errors.Is(err, fs.ErrNotExist) {
		return progress, nil
	}
	if err == nil {
		err = json.Unmarshal(content, &progress)
	}
	if err != nil {
		return progress, fmt.Errorf("reading the progress of the upgrade in %s: %w", dir, err)
	}
	return progress, nil
}

// openUpgrade creates or opens the directory of an upgrade.
func openUpgrade(ctx context.Context, r Runner, p *model.Pipeline, dir string) (u *upgrade, err error) {
	if r.SaveTo != "" || r.Drain {
		return nil, errors.New("an upgrade cannot be combined with -save-to or -drain; pass the flags of an ordinary worker")
	}
	if err := errors.Join(r.Check(), p.Err()); err != nil {
		return nil, err
	}
	u = &upgrade{runner: r.withDefaults(), pipeline: p}
	u.runner.upgrade = u
	u.runner.Restore = "" // a worker's flags may still name the checkpoint of the application's first start
	u.dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if err := u.lockDir(ctx); err != nil {
		return nil, fmt.Errorf("opening the directory of the upgrade: %w", err)
	}
	if err := u.claimDir(); err != nil {
		u.close()
		return nil, err
	}
	return u, nil
}

// lockDir waits for the lock, which a program may still hold after the command that started it was killed.
func (u *upgrade) lockDir(ctx context.Context) (err error) {
	if err := durable.MkdirAll(u.dir); err != nil {
		return err
	}
	for attempt := 0; ; attempt++ {
		u.lock, err = vfs.Default.Lock(filepath.Join(u.dir, "upgrade.lock"))
		if !errors.Is(err, syscall.EAGAIN) {
			return err
		}
		if attempt == 0 {
			u.runner.Logger.Info("waiting for another process that works on the upgrade", "dir", u.dir)
		}
		if !ctxtime.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// claimDir reads the progress, and checks that the directory is new or belongs to this application.
func (u *upgrade) claimDir() (err error) {
	u.progress, err = readUpgradeProgress(u.dir)
	switch {
	case err != nil || u.progress.App == u.runner.App:
		return err
	case u.progress.App != "":
		return fmt.Errorf("%s holds an upgrade of %s, not of %s; give both programs the same -app, and each upgrade a new directory", u.dir, u.progress.App, u.runner.App)
	}

	// The steps replace or reuse these directories, so they must not be the user's.
	for _, path := range []string{u.savepointDir(), u.stateDir()} {
		if _, err := os.Stat(path); err == nil {
			return fmt.Errorf("%s exists, and is not part of an upgrade; choose a new directory", path)
		}
	}
	u.progress.App = u.runner.App
	return u.writeProgress()
}

func (u *upgrade) close() { _ = u.lock.Close() } // the lock also ends with the process

func (u *upgrade) savepointDir() string { return filepath.Join(u.dir, "savepoint") }
func (u *upgrade) stateDir() string     { return filepath.Join(u.dir, "state") }

// runSteps runs the steps that are not complete yet.
func (u *upgrade) runSteps(ctx context.Context, steps ...upgradeStep) error {
	for _, step := range steps {
		if step.number <= u.progress.Done {
			continue
		}
		u.runner.Logger.Info("upgrading the application", "step", fmt.Sprint(step.number, " of ", stepRestore), "activity", step.activity)
		if err := step.run(ctx); err != nil {
			return fmt.Errorf("upgrading %s: %s: %w", u.runner.App, step.activity, err)
		}
		u.progress.Done = step.number
		if err := u.writeProgress(); err != nil {
			return err
		}
	}
	return nil
}

// writeProgress replaces the progress file atomically and durably.
func (u *upgrade) writeProgress() error {
	content, err := json.Marshal(u.progress)
	if err != nil {
		return err
	}
	path := filepath.Join(u.dir, progressFileName)
	if err := os.WriteFile(path+".tmp", content, 0o600); err != nil {
		return err
	}
	if err := durable.Sync(os.OpenFile(path+".tmp", os.O_WRONLY, 0)); err != nil {
		return err
	}
	if err := os.Rename(path+".tmp", path); err != nil {
		return err
	}
	return durable.SyncDir(u.dir)
}
