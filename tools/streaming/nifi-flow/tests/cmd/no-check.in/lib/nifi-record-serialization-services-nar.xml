<extensionManifest><artifactId>nifi-record-serialization-services-nar</artifactId><version>2.3.0</version><extensions>
<extension><name>org.apache.nifi.json.JsonRecordSetWriter</name>
<properties><property><name>output-grouping</name></property><property><name>Allow Scientific Notation</name></property><property><name>Date Format</name></property><property><name>Time Format</name></property><property><name>Timestamp Format</name></property><property><name>suppress-nulls</name></property><property><name>Pretty Print JSON</name></property></properties><relationships></relationships></extension>
</extensions></extensionManifest>
