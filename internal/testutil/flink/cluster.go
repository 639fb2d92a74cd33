package flink

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testutil/jvm"
)

// A Cluster is a Flink cluster whose components run as separate processes. Each component has a subdirectory of Dir
// for its log and temporary files.
type Cluster struct {
	Dir          string
	Port         int    // job service port; the next two are Flink's REST and job manager ports
	Version      string // Flink version; empty means DefaultVersion
	TaskManagers int
	Slots        int // task slots per task manager
	// Hosts, if set, runs the second task manager in a Linux network namespace, which simulates a separate host. This
	// requires root and the ip command.
	Hosts bool
	// InstallBeam, if set, puts Beam on Flink's class path. Otherwise each job uploads it and loads its classes again,
	// which takes most of a minute on a small machine.
	InstallBeam bool
	// Jar, if set, is the absolute path of a job that the cluster runs in application mode, from Savepoint if that is set.
	// ZooKeeper then replaces the job service at Port.
	Jar, Savepoint string
}

const (
	jobManager  = "jobmanager"
	taskManager = "taskmanager" // followed by a number
	jobService  = "jobservice"
)

// component returns the named component's process.
func (c Cluster) component(name string) jvm.Service {
	dir := filepath.Join(c.Dir, name)
	s := jvm.Service{Name: name, Dir: dir, Mark: "-Dmillrace.folder=" + dir + "/", Limit: time.Minute}
	switch name {
	case jobManager:
		s.Ready = "Rest endpoint listening"
	case zooKeeper:
		s.Ready = "binding to port"
	case jobService:
		s.Ready = "JobService started"
	default:
		s.Ready = "Successful registration at resource manager"
		if c.Hosts && name == remoteComponent {
			s.By = []string{"ip", "netns", "exec", SecondHostNamespace}
		}
	}
	return s
}

// Up starts the components that are not running.
func (c Cluster) Up() error {
	jars, err := FetchJars(c.Version)
	if err != nil {
		return err
	}
	flink, service, err := c.classPaths(jars)
	if err != nil {
		return err
	}
	if c.Hosts {
		if err := createSecondHost(); err != nil {
			return err
		}
	}
	if _, ok := c.component(jobManager).Running(); !ok {
		if err := c.configure(); err != nil {
			return err
		}
	} else if c.Jar != "" && !c.runsThisApplication() {
		return errors.New("the job manager is running with another jar or savepoint; run down first")
	}
	if c.Jar != "" {
		return c.upApplication(flink)
	}
	conf := "--configDir=" + c.Dir
	if err := c.start(jobManager, "-Xmx768m", flink, "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint", conf); err != nil {
		return err
	}
	errs := make([]error, c.TaskManagers+1)
	var starting sync.WaitGroup
	for i := range c.TaskManagers {
		starting.Go(func() {
			errs[i] = c.startTaskManager(i, flink)
		})
	}
	starting.Go(func() {
		args := jobServerArgs(c.Port, fmt.Sprint("localhost:", c.Port+1))
		errs[c.TaskManagers] = c.start(jobService, "-Xmx1g", service, append(args, "--artifacts-dir="+filepath.Join(c.Dir, jobService, "artifacts"))...)
	})
	starting.Wait()
	return errors.Join(errs...)
}

func (c Cluster) startTaskManager(i int, classPath string) error {
	name := fmt.Sprint(taskManager, i+1)
	return c.start(name, "-Xmx1g", classPath, "org.apache.flink.runtime.taskexecutor.TaskManagerRunner", "--configDir="+c.Dir, "-Dtaskmanager.host="+c.address(name), "-Dtaskmanager.bind-host="+c.address(name))
}

// start starts a component unless it is running. It first removes leftover temporary files, because a killed task
// manager leaves copies of every job's jars.
func (c Cluster) start(name, heapOption, classPath string, args ...string) error {
	launcher, err := jvm.OnLoopback(classPath)
	if err != nil {
		return err
	}
	if c.Hosts && name != jobService { // Flink's processes must be reachable from the other host
		launcher = []string{"-cp", classPath}
	}

	s := c.component(name)
	temporary := filepath.Join(s.Dir, "tmp")
	if _, ok := s.Running(); !ok {
		if err := errors.Join(os.RemoveAll(temporary), os.MkdirAll(temporary, 0o755)); err != nil {
			return err
		}
	}
	return s.Up(slices.Concat(JVMOptions(), []string{s.Mark, "-Djava.io.tmpdir=" + temporary, heapOption}, launcher, args)...)
}

// classPathWithoutBeam returns a class path with Flink and its dependencies. As on a real cluster, task managers receive Beam
// with each job.
func classPathWithoutBeam(jars string) (string, error) {
	all, err := filepath.Glob(filepath.Join(jars, "*.jar"))
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(jar string) bool { return strings.HasPrefix(filepath.Base(jar), "beam-") })
	return strings.Join(all, string(filepath.ListSeparator)), nil
}

// configure writes Flink's configuration, including the memory settings that Flink's start scripts would otherwise
// compute.
func (c Cluster) configure() error {
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}
	bind := "localhost"
	if c.Hosts { // bind all interfaces, because Flink also fetches the job manager's files through localhost
		bind = "0.0.0.0"
	}
	text := fmt.Sprintf(`rest.address: localhost
rest.bind-address: localhost
rest.port: %[1]d
jobmanager.rpc.address: %[5]s
jobmanager.rpc.port: %[2]d
jobmanager.bind-host: %[6]s
taskmanager.numberOfTaskSlots: %[3]d
taskmanager.cpu.cores: 1
taskmanager.memory.framework.heap.size: 128m
taskmanager.memory.task.heap.size: 896m
taskmanager.memory.framework.off-heap.size: 128m
taskmanager.memory.task.off-heap.size: 128m
taskmanager.memory.managed.size: 64m
# Within so little managed memory, RocksDB would flush constantly.
state.backend.rocksdb.memory.managed: false
taskmanager.memory.network.min: 128m
taskmanager.memory.network.max: 128m
taskmanager.memory.jvm-metaspace.size: 256m
taskmanager.memory.jvm-overhead.min: 256m
taskmanager.memory.jvm-overhead.max: 256m
taskmanager.load-balance.mode: SLOTS
cluster.registration.error-delay: 500
metrics.fetcher.update-interval: 2000
heartbeat.interval: 1000
heartbeat.timeout: 10000
execution.checkpointing.dir: file://%[4]s/checkpoints
execution.checkpointing.savepoint-dir: file://%[4]s/savepoints
`, c.Port+1, c.Port+2, c.Slots, c.Dir, c.address(jobManager), bind)
	if c.Jar != "" {
		text += c.applicationConfig()
	}
	return os.WriteFile(filepath.Join(c.Dir, "config.yaml"), []byte(text), 0o644)
}

// Kill simulates a machine failure of the named component: jobmanager, jobservice, or a task manager such as
// taskmanager1.
func (c Cluster) Kill(name string) error { return c.component(name).Kill() }

// Down stops all components, the job manager and ZooKeeper last.
func (c Cluster) Down() error {
	names := []string{jobService}
	managers, err := filepath.Glob(filepath.Join(c.Dir, taskManager+"*"))
	if err != nil {
		return err
	}
	for _, m := range managers {
		names = append(names, filepath.Base(m))
	}
	for _, name := range append(names, jobManager, zooKeeper) {
		if err := c.component(name).Down(); err != nil {
			return err
		}
	}
	return removeSecondHost()
}
