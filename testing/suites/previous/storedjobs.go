package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
)

// This file runs the edits of stored jobs. PostgreSQL computes the right answers, so only the new program resumes a job.

const (
	postgresVariable = "MILLRACE_POSTGRES"
	// jobTimeLimit is the time in which one version of a job must write its answers and stop.
	jobTimeLimit = time.Minute
)

var errWrongRows = errors.New("the sinks are wrong")

// judgeEdit stores a job with the old program, and resumes its edited version with the new one.
func (c comparison) judgeEdit(e *jobEdit) (verdict, string) {
	defer os.RemoveAll(filepath.Join(filepath.Dir(c.newProgram), scratchDir))
	err := withDatabase(func(db jobDatabase) error {
		if err := db.runJob(c.oldProgram, e.stored, e.setup); err != nil {
			return fmt.Errorf("storing the job with the old program: %w", err)
		}
		if _, err := db.Exec("INSERT INTO stored_keys SELECT k FROM result; INSERT INTO children SELECT k FROM result"); err != nil {
			return err
		}
		if err := db.runJob(c.newProgram, e.edited, e.whileStopped, e.afterEdit); err != nil {
			return err
		}
		return db.checkEmpty("SELECT 'deleted and inserted again', k FROM result JOIN stored_keys USING (k) WHERE k NOT IN (TABLE children)")
	})
	switch {
	case errors.Is(err, errWrongRows):
		return wrongAnswer, err.Error()
	case err != nil:
		return newRefusal, err.Error()
	}
	return same, ""
}

// A jobDatabase is the private database of one edit.
type jobDatabase struct {
	*sql.DB
	url string
}

// sinkSchema creates the sinkTables. The deletion of a stored key removes its child, even if the key is inserted again.
const sinkSchema = `CREATE TABLE result (k bigint PRIMARY KEY, v bigint); CREATE TABLE extra (LIKE result INCLUDING ALL);
	CREATE TABLE stored_keys (k bigint); CREATE TABLE children (k bigint REFERENCES result ON DELETE CASCADE)`

// awaitInactiveSlots waits until the server has noticed the end of a job. It then drops the slots with their database.
const awaitInactiveSlots = `SET statement_timeout = '30s'; DO $$ BEGIN
	WHILE EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND active) LOOP PERFORM pg_sleep(0.01); END LOOP;
END $$`

func withDatabase(use func(jobDatabase) error) (err error) {
	address, err := url.Parse(os.Getenv(postgresVariable))
	if err != nil {
		return fmt.Errorf("%s is not a URL", postgresVariable)
	}
	server, err := sql.Open("pgx", address.String())
	if err != nil {
		return err
	}
	defer server.Close()

	address.Path = "previous_" + strings.ToLower(rand.Text())
	db, err := sql.Open("pgx", address.String())
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := server.Exec("CREATE DATABASE " + address.Path); err != nil {
		return err
	}
	defer func() {
		_, waiting := db.Exec(awaitInactiveSlots)
		_, dropping := server.Exec("DROP DATABASE " + address.Path + " WITH (FORCE)")
		err = errors.Join(err, waiting, dropping)
	}()

	if _, err := db.Exec(sinkSchema); err != nil {
		return err
	}
	return use(jobDatabase{db, address.String()})
}

// runJob starts a job after the first transaction, waits for the answers after each transaction, and stops the job.
func (db jobDatabase) runJob(binary string, v jobVersion, first string, later ...string) error {
	if _, err := db.Exec(first); err != nil {
		return err
	}
	running, cancel := context.WithTimeout(context.Background(), jobTimeLimit)
	defer cancel()
	var log strings.Builder
	cmd := exec.CommandContext(running, binary, v.args...)
	cmd.Dir = filepath.Dir(binary)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2", "DB="+db.url)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		return err
	}
	exit := make(chan error)
	go func() {
		err := cmd.Wait()
		cancel()
		exit <- err
	}()

	err := db.followTransactions(running, v, later)
	_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	failure := <-exit
	switch {
	case err != nil && (failure == nil || errors.Is(running.Err(), context.DeadlineExceeded)):
		return err
	case failure != nil:
		return errors.New(describeFailure(failure, log.String()))
	}
	return db.checkAnswers(v)
}

// followTransactions waits for the current answers, and for those after each transaction.
func (db jobDatabase) followTransactions(ctx context.Context, v jobVersion, transactions []string) error {
	for _, transaction := range transactions {
		if err := db.awaitAnswers(ctx, v); err != nil {
			return err
		}
		if _, err := db.Exec(transaction); err != nil {
			return err
		}
	}
	return db.awaitAnswers(ctx, v)
}

func (db jobDatabase) awaitAnswers(ctx context.Context, v jobVersion) error {
	for {
		if err := db.checkAnswers(v); !errors.Is(err, errWrongRows) || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (db jobDatabase) checkAnswers(v jobVersion) error {
	var differences []string
	for i, reference := range v.references {
		differences = append(differences, fmt.Sprintf(`SELECT '%s has', got::text, 'instead of', want::text
			FROM %[1]s got FULL JOIN (%s) want (k, v) USING (k) WHERE got::text IS DISTINCT FROM want::text`, sinkTables[i], reference))
	}
	return db.checkEmpty(strings.Join(differences, " UNION ALL "))
}

// checkEmpty returns errWrongRows, with an example, if a query has rows.
func (db jobDatabase) checkEmpty(query string) error {
	var count int
	var example sql.NullString
	if err := db.QueryRow("SELECT count(*), min(fault::text) FROM ("+query+") fault").Scan(&count, &example); err != nil || count == 0 {
		return err
	}
	return fmt.Errorf("%w in %d rows, such as %s", errWrongRows, count, example.String)
}
