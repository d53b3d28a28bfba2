apiVersion: longhaul/v1
name: fault-search-zookeeper
question: Are the reads of ZooKeeper up to date, and does it keep every acknowledged write?
testbed: virtual
topologies: [{name: sites, uniform: {nodes: 3, delay: 10ms}}]
strategies: [{name: default}]
programs:
  prepare:
    - shell: true
      run: >
        cd "$scratch"; echo "${node#n}" > myid;
        printf '%s\n' tickTime=500 initLimit=10 syncLimit=4 "dataDir=$scratch" clientPort=2181 admin.enableServer=false
        server.1=10.77.0.1:2888:3888 server.2=10.77.0.2:2888:3888 server.3=10.77.0.3:2888:3888 > zoo.cfg
  start:
    - name: zookeeper
      run: >
        java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Dzookeeper.jmx.log4j.disable=true
        -cp /usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar
        org.apache.zookeeper.server.quorum.QuorumPeerMain {scratch}/zoo.cfg
      ready: {log: "(leading|following) - broadcast"}
  duration: 8s
  workload: {run: "python3 -S zookeeper_adapter.py"}
  check: linearizable
faults: [partition, kill, pause]
