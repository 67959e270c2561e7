package guide

import (
	"regexp"
	"strings"
)

const bucket = "backups"

// startS3 serves a directory that outlives the step, with a certificate from the private CA.
func (o operator) startS3() {
	address := o.ownAddress() + ":19000"
	o.write("backup.env", "AWS_ACCESS_KEY_ID=test-user\nAWS_SECRET_ACCESS_KEY=test-password\nAWS_REGION=us-east-1\n"+
		"AWS_EC2_METADATA_DISABLED=true\nAWS_ENDPOINT_URL=https://"+address+"\n")
	o.run("mkdir -p certs s3/" + bucket + "; cp tls.crt certs/public.crt; cp tls.key certs/private.key")
	o.start("MINIO_ROOT_USER=test-user MINIO_ROOT_PASSWORD=test-password MINIO_BROWSER=off MINIO_UPDATE=off " +
		"MINIO_CALLHOME_ENABLE=off exec minio server --quiet --certs-dir certs --address " + address + " s3")
	o.await("curl -ksS -w 'status %{http_code}' https://"+address+"/minio/health/cluster", "status 200")
}

func backUp(o operator) {
	o.startS3()
	o.underLoad(func() { o.follow("Trust a private CA") })
	o.follow("With Kubernetes")
}

func restore(o operator) {
	o.startS3()
	o.recreateNamespace()
	o.follow("Restore a backup")
	again := o.section("Restore a backup")[2]
	o.wantRefusal(again, "restore into an empty directory")
	o.follow("Wipe all volumes")
	o.run(again)
	o.follow("Start the nodes again")
	o.awaitMembers(3, 0)
	o.underLoad(func() { o.run(o.section("With Kubernetes")[1]) }) // The new cluster backs up to the same location.
}

// restoreWithMistakes loses all volumes, and lets the job back up the empty cluster that the pods then form. The operator
// names no backup, and empties only the first volume.
func restoreWithMistakes(o operator) {
	o.startS3()
	good := o.runBackupJob("before-the-loss")
	o.follow("Stop the nodes")
	o.follow("Wipe all volumes")
	o.follow("Start the nodes again")
	o.awaitMembers(3, 0)
	o.runBackupJob("after-the-loss")

	o.follow("Stop the nodes")
	o.run(strings.ReplaceAll(o.section("Replace a volume")[0], "mainstem-2", "mainstem-0") + rollout)
	commands := o.section("Restore a backup")
	o.want(o.run(commands[1]), "--backup "+good)
	o.wantRefusal(commands[2], "--backup "+good)
	o.want(o.run(strings.TrimSpace(commands[2])+" --backup "+good), "restoring backup "+good)

	start, _, _ := strings.Cut(o.section("Start the nodes again")[0], rollout) // This rollout cannot finish.
	o.run(start)
	o.await(status, "restart them with empty data directories")
	o.await(kubectl+"exec mainstem-1 -- /mainstem cluster status", "The cluster accepts writes")
	o.await(kubectl+`get endpointslice -l kubernetes.io/service-name=mainstem -o json |
		jq -c '[.items[].endpoints[] | select(.conditions.ready).targetRef.name] | sort'`, `["mainstem-1","mainstem-2"]`)
	o.follow("If the first pod stays unready")
}

// runBackupJob returns the ID of the new backup.
func (o operator) runBackupJob(name string) string {
	o.Helper()
	out := o.run(strings.ReplaceAll(o.section("With Kubernetes")[1], "first-backup", name))
	o.want(out, "created backup ")
	return regexp.MustCompile(`created backup (\S+)`).FindStringSubmatch(out)[1]
}

// recoverQuorum loses two of three volumes, including the first pod's, in a cluster with read replicas.
func recoverQuorum(o operator) {
	const section = "Recover from a lost quorum"
	replicas := o.section("Read replicas")
	o.underLoad(func() { o.run(replicas[0]) })
	o.awaitMembers(3, 2)
	o.run(kubectl + "delete pvc data-mainstem-{0,2} --wait=false; " + kubectl + "delete pod mainstem-{0,2} --now --wait=false")
	o.await(status, "A majority is lost")
	o.await(kubectl+"exec mainstem-1 -- /mainstem cluster status", "A majority is lost")
	o.follow("Stop the nodes")
	o.want(o.follow(section), "node mainstem-1: it keeps its data")
	plan, apply := o.section(section)[0], o.section(section)[1]
	o.want(o.run(apply), "already belongs to the new cluster")
	o.follow("Start the nodes again")
	o.awaitMembers(3, 2)
	o.underLoad(func() { o.run(replicas[2] + upgrade + "--set readReplicas.count=0 --wait") })
	o.compareData()

	// Repeating the procedure on the healthy cluster changes nothing.
	o.follow("Stop the nodes")
	o.wantRefusal(plan+apply, "the data of 3 of 3 voters is usable")
	o.follow("Start the nodes again")
}

func replaceVolume(o operator) {
	o.underLoad(func() {
		o.follow("Replace a volume")
		o.run(rollout)
		o.awaitMembers(3, 0)
	})
}
