package flink

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testutil/jvm"
)

const zooKeeper = "zookeeper"

// entryPointPOM fetches the main class of standalone application mode.
const entryPointPOM = `<project><modelVersion>4.0.0</modelVersion><groupId>millrace.testing</groupId><artifactId>entry</artifactId><version>1</version>
<dependencies><dependency><groupId>org.apache.flink</groupId><artifactId>flink-container</artifactId><version>%s</version>
<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency></dependencies></project>`

// distributionJar matches the libraries of Flink itself. An application's jar must bring all others.
var distributionJar = regexp.MustCompile(`^(flink|slf4j|commons|kryo|chill|minlog|objenesis|reflectasm|snakeyaml-engine|snappy|lz4|javassist|jsr305|async-profiler)`)

func distributionClassPath(flink string) string {
	jars := slices.DeleteFunc(filepath.SplitList(flink), func(jar string) bool { return !distributionJar.MatchString(filepath.Base(jar)) })
	return strings.Join(jars, string(filepath.ListSeparator))
}

// upApplication starts the missing components of a cluster in standalone application mode, with high availability.
func (c Cluster) upApplication(flink string) error {
	// The entry point of a minor version's first release works with the later ones.
	version := cmp.Or(c.Version, DefaultVersion)
	version = version[:strings.LastIndex(version, ".")] + ".0"
	entryPoint, err := jvm.DownloadJars("flink-container-"+version, fmt.Appendf(nil, entryPointPOM, version))
	if err != nil {
		return err
	}
	classPath := distributionClassPath(flink) + string(filepath.ListSeparator) + entryPoint + "/*"

	config := filepath.Join(c.Dir, "zoo.cfg")
	text := fmt.Appendf(nil, "clientPortAddress=127.0.0.1\nclientPort=%d\ndataDir=%s/zookeeper/data\nadmin.enableServer=false\n", c.Port, c.Dir)
	if err := os.WriteFile(config, text, 0o644); err != nil {
		return err
	}
	if err := c.start(zooKeeper, "-Xmx128m", classPath, "org.apache.flink.shaded.zookeeper3.org.apache.zookeeper.server.ZooKeeperServerMain", config); err != nil {
		return err
	}

	args := []string{"org.apache.flink.container.entrypoint.StandaloneApplicationClusterEntryPoint", "--configDir=" + c.Dir, "--jars", "local://" + c.Jar}
	if c.Savepoint != "" {
		args = append(args, "--fromSavepoint", c.Savepoint)
	}
	if err := c.start(jobManager, "-Xmx768m", classPath, args...); err != nil {
		return err
	}
	for i := range c.TaskManagers {
		if err := c.startTaskManager(i, classPath); err != nil {
			return err
		}
	}
	return nil
}

// runsThisApplication reports whether the job manager was configured for c.Jar and c.Savepoint.
func (c Cluster) runsThisApplication() bool {
	config, err := os.ReadFile(filepath.Join(c.Dir, "config.yaml"))
	return err == nil && strings.HasSuffix(string(config), c.applicationConfig())
}

// applicationConfig gives each deployment its own cluster ID, because Flink would otherwise recover the former job.
func (c Cluster) applicationConfig() string {
	return fmt.Sprintf(`high-availability.type: zookeeper
high-availability.zookeeper.quorum: 127.0.0.1:%[1]d
high-availability.zookeeper.client.session-timeout: 10s
high-availability.storageDir: file://%[2]s/recovery
high-availability.cluster-id: deployment-%[3]x
user.artifacts.base-dir: %[2]s/artifacts
execution.shutdown-on-application-finish: false
`, c.Port, c.Dir, crc32.ChecksumIEEE([]byte(c.Jar+c.Savepoint)))
}
