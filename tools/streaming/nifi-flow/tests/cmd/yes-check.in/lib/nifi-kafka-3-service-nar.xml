<extensionManifest><artifactId>nifi-kafka-3-service-nar</artifactId><version>2.3.0</version><extensions>
<extension><name>org.apache.nifi.kafka.service.Kafka3ConnectionService</name>
<properties><property><name>bootstrap.servers</name><required>true</required></property><property><name>security.protocol</name></property></properties><relationships></relationships></extension>
</extensions></extensionManifest>
