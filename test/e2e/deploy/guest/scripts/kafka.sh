#!/bin/bash
# The entry point of Kafka's stand-in image: KAFKA_NODE_ID=1 becomes the setting node.id=1.
set -eu
for variable in "${!KAFKA_@}"; do
  setting=${variable#KAFKA_}
  setting=${setting,,}
  echo "${setting//_/.}=${!variable}"
done > /etc/kafka.properties
java=(java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xverify:none -cp '/usr/local/kafka/*')
"${java[@]}" kafka.tools.StorageTool format --ignore-formatted -t aG9sZGZhc3QtdGVzdC0wMA -c /etc/kafka.properties
exec "${java[@]}" kafka.Kafka /etc/kafka.properties
