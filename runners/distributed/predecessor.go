package distributed

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace/millrace/objectstore"
)

// This file keeps an unbounded job that has ended from starting again without its state, which would repeat its output.
//
// Flink lists an ended job with its savepoint and its last checkpoint, so the next command continues from them. Flink
// forgets the job after an hour, or when the job manager restarts. A startRecord then shows that the job has run. It cannot
// show that no other client has continued the job since, so the command is refused instead.

const (
	anotherName = "another name (-engine-option job_name=NAME)"
	// addedInputAdvice follows the advice to upgrade, because the workers refuse a savepoint of other sources.
	addedInputAdvice = "An upgrade must keep the job's input; to add a topic or file, run a job with only that input under another name"
)

// continuePredecessor makes j restore the state of the last job with its identity, or returns an error that says how to.
func (j *job) continuePredecessor() error {
	if !j.isFlink || !j.identity.Unbounded {
		return nil
	}
	if j.flinkREST == nil {
		return j.refuseIfSubmittedBefore()
	}

	last, path, err := j.findLastState()
	switch {
	case err != nil:
		return err
	case path == "":
		return j.refuseIfRecorded()
	case j.identity.choosesState(last.identity):
		return nil
	case last.identity.Version != j.identity.Version:
		return repeatedOutputError(last.name, "with another executable or other arguments", "pass -restore "+path+". "+addedInputAdvice, "give it "+anotherName)
	}
	j.runner.Logger.Info("continuing from the state of the job's last run; to start from scratch, give the job "+anotherName, "job", last.name, "state", path)
	j.runner.Savepoint = path
	return nil
}

func repeatedOutputError(job, detail, toContinue, toStartOver string) error {
	return fmt.Errorf("distributed: the job %q has already run %s, so a start without its state would repeat its output. To continue it, %s. To start from scratch, %s",
		job, detail, toContinue, toStartOver)
}

// findLastState returns the latest ended job with the identity of j that has state, and the path of that state, or "".
func (j *job) findLastState() (last listedJob, path string, err error) {
	all, err := j.flinkREST.listJobs(j.ctx)
	if err != nil {
		return last, "", err
	}
	slices.SortFunc(all, func(a, b flinkJob) int { return cmp.Compare(b.StartMillis, a.StartMillis) })
	for _, f := range all {
		if !strings.HasPrefix(f.Name, j.identity.Name) {
			continue
		}
		id, err := j.flinkREST.identityOf(j.ctx, f)
		if err != nil {
			return last, "", err
		}
		if !j.identity.isSameJob(id) {
			continue
		}

		ended := *j.flinkREST
		ended.jobName = f.Name
		ended.jobID = f.Jid
		ctx, cancel := context.WithTimeout(j.ctx, initializationTimeout)
		c, err := ended.finalCheckpoints(ctx)
		cancel()
		if err != nil {
			return last, "", fmt.Errorf("distributed: looking up the state of the job %q, which has the name and a destination of this one; try again later: %w", f.Name, err)
		}

		// A job without a checkpoint has committed nothing. Its restored state applies, or else that of an earlier job.
		path = cmp.Or(c.finalSavepoint(), c.retainedCheckpoint())
		if path == "" && c.Counts.Completed == 0 {
			path = c.Latest.Restored.Path
		}
		if path != "" {
			return listedJob{name: f.Name, identity: id}, path, nil
		}
		if c.Counts.Completed > 0 && !j.identity.choosesState(id) {
			return last, "", repeatedOutputError(f.Name, "without retaining a checkpoint", "pass -restore and a savepoint of the job", "give it "+anotherName)
		}
	}
	return last, "", nil
}

// refuseIfSubmittedBefore consults the job service, which knows neither a job's state nor whether Flink has really ended it.
func (j *job) refuseIfSubmittedBefore() error {
	submitted, err := j.listSubmittedJobs()
	for _, s := range submitted {
		earlier := submittedIdentity(s)
		if j.identity.isSameJob(earlier) && !j.identity.choosesState(earlier) {
			return repeatedOutputError(s.GetJobName(), "and may still be running", "add -flink and the address of Flink's REST API", "end it on Flink, and give it "+anotherName)
		}
	}
	return err
}

// A startRecord is a file in Flink's savepoint directory. There is one for each name and destination of a submitted job. Its
// JSON encoding is a stored format.
type startRecord struct {
	Job      string      `json:"job"` // the name on Flink
	Identity jobIdentity `json:"identity"`
	// IsRestored is set if the job has continued an earlier one.
	IsRestored bool `json:"restored,omitempty"`
	// Savepoint is set once the submitting process has seen the job stop with a savepoint.
	Savepoint string `json:"savepoint,omitempty"`
}

func (id jobIdentity) startRecordNames() (names []string) {
	for _, destination := range id.Destinations {
		names = append(names, "millrace-job-"+digestOf(id.Name+destination)+".json")
	}
	return names
}

// withSavepointDirectory calls f if the job has start records.
func (j *job) withSavepointDirectory(f func(context.Context, objectstore.Bucket) error) error {
	if j.savepointDir == "" || len(j.identity.Destinations) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(j.ctx), requestTimeout)
	defer cancel()
	dir, err := openDirectory(ctx, j.savepointDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return f(ctx, dir)
}

// writeStartRecords only warns of a failure, because only Flink needs access to its savepoint directory.
func (j *job) writeStartRecords(savepoint string) {
	text, _ := json.Marshal(startRecord{Job: j.name, Identity: j.identity, IsRestored: j.runner.Savepoint != "", Savepoint: savepoint}) // strings always have an encoding
	err := j.withSavepointDirectory(func(ctx context.Context, dir objectstore.Bucket) (err error) {
		for _, name := range j.identity.startRecordNames() {
			err = errors.Join(err, dir.Put(ctx, name, bytes.NewReader(text)))
		}
		return err
	})
	if err != nil {
		j.runner.Logger.Warn("cannot record the job in Flink's savepoint directory; once Flink no longer lists the job, a start without -restore repeats its output",
			"directory", j.savepointDir, "error", err, "to do", "give this process access to the directory")
	}
}

func (j *job) refuseIfRecorded() error {
	var record startRecord
	_ = j.withSavepointDirectory(func(ctx context.Context, dir objectstore.Bucket) error { // writeStartRecords reports a lack of access
		for _, name := range j.identity.startRecordNames() {
			text, err := readObject(ctx, dir, name)
			if !errors.Is(err, fs.ErrNotExist) {
				return errors.Join(err, json.Unmarshal(text, &record))
			}
		}
		return nil
	})
	if record.Job == "" || j.identity.choosesState(record.Identity) {
		return nil
	}

	all, err := j.flinkREST.listJobs(j.ctx)
	if err != nil {
		return err
	}

	// If Flink lists the recorded job, findLastState has found that it never took a checkpoint, so its start may be repeated.
	isListed := slices.ContainsFunc(all, func(f flinkJob) bool { return f.Name == record.Job })
	if isListed && record.IsRestored == (j.runner.Savepoint != "") {
		return nil
	}

	toContinue := retainedCheckpointAdvice + ", or a later savepoint"
	if record.Savepoint != "" {
		toContinue = "pass -restore " + record.Savepoint + ", or the path of its latest state if it has run since"
	}
	toStartOver := fmt.Sprintf("give it %s, or delete %s in %s", anotherName, strings.Join(j.identity.startRecordNames(), " and "), j.savepointDir)
	return repeatedOutputError(record.Job, "and Flink no longer lists its state", toContinue, toStartOver)
}
