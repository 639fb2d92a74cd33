package promises

import (
	"bytes"
	"database/sql"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	_ "github.com/jackc/pgx/v5/stdlib"
)

// postgresVersion is the major version of the data directories in the samples, which no other version can open.
const postgresVersion = "15"

// A postgres is a PostgreSQL server that listens only on a socket in its own directory.
type postgres struct {
	*sql.DB
	p        place
	bin, dir string
	user     *syscall.Credential // set under root, which PostgreSQL refuses
	server   *exec.Cmd
}

// newPostgres returns a server without data. It skips the test if PostgreSQL is not installed.
func (p place) newPostgres() *postgres {
	s := &postgres{p: p}
	for _, name := range []string{"/usr/lib/postgresql/" + postgresVersion + "/bin/postgres", "postgres"} {
		path, _ := exec.LookPath(name)
		if out, _ := exec.Command(path, "-V").Output(); strings.Contains(string(out), ") "+postgresVersion+".") {
			s.bin = filepath.Dir(path)
		}
	}
	if s.bin == "" {
		p.Skipf("it needs PostgreSQL %s, from Debian or in PATH", postgresVersion)
	}
	if os.Getuid() == 0 {
		const nobody = 65534
		s.user = &syscall.Credential{Uid: nobody, Gid: nobody}
	}

	// Another user cannot enter the test's temporary directory.
	dir, err := os.MkdirTemp("", "postgres")
	p.must(err)
	p.Cleanup(func() { os.RemoveAll(dir) })
	s.dir = dir
	return s
}

func (s *postgres) url() string     { return "postgres://postgres@/postgres?host=" + s.dir }
func (s *postgres) dataDir() string { return filepath.Join(s.dir, "data") }

// command returns a program of PostgreSQL, and gives the directory to its user.
func (s *postgres) command(name string, args ...string) *exec.Cmd {
	if s.user != nil {
		s.p.must(filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, _ error) error {
			return os.Chown(path, int(s.user.Uid), int(s.user.Gid))
		}))
	}
	cmd := exec.CommandContext(s.p.Context(), filepath.Join(s.bin, name), append(args, "-D", s.dataDir())...)
	cmd.Dir = s.dir
	cmd.Stderr = new(bytes.Buffer)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // also ends its child processes
	return cmd
}

func (s *postgres) start() {
	s.p.must(os.Chmod(s.dataDir(), 0o700))
	server := s.command("postgres", "-k", s.dir, "-F", "--listen_addresses=", "--wal_level=logical", "--autovacuum=off",
		"--min_wal_size=2MB", "--wal_recycle=off")
	s.p.must(server.Start())
	s.server = server

	db, err := sql.Open("pgx", s.url())
	s.p.must(err)
	s.DB = db
	s.p.Cleanup(func() {
		db.Close()
		if server.Wait(); s.p.Failed() { // the test's context has ended it by now
			s.p.Logf("server log:\n%s", server.Stderr)
		}
	})
	s.p.await("PostgreSQL", func() bool { return db.Ping() == nil })
}

func (s *postgres) stop() {
	s.p.must(s.Close())
	s.p.must(s.server.Process.Signal(syscall.SIGINT))
	s.p.must(s.server.Wait())
}

// execute runs each text as one transaction.
func (s *postgres) execute(texts ...string) {
	for _, text := range texts {
		_, err := s.Exec(text)
		s.p.must(err)
	}
}

// pairs returns the result of a query with two columns.
func (s *postgres) pairs(query string) map[string]string {
	rows, err := s.Query(query)
	s.p.must(err)
	defer rows.Close()
	all := map[string]string{}
	for rows.Next() {
		var key, value string
		s.p.must(rows.Scan(&key, &value))
		all[key] = value
	}
	s.p.must(rows.Err())
	return all
}

// initialize starts the server with a new data directory, without most of what a sample does not need.
func (s *postgres) initialize() {
	initdb := s.command("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--username=postgres", "--auth=trust", "--wal-segsize=1")
	if err := initdb.Run(); err != nil {
		s.p.Fatalf("initdb: %v\n%s", err, initdb.Stderr)
	}
	s.start()
	s.execute("UPDATE pg_database SET datistemplate = false", "DROP DATABASE template0", "DROP DATABASE template1",
		"DELETE FROM pg_description", "DELETE FROM pg_statistic", "DELETE FROM pg_collation WHERE collprovider = 'i'", "VACUUM FULL",
		"SELECT pg_switch_wal()", "CHECKPOINT")
}
