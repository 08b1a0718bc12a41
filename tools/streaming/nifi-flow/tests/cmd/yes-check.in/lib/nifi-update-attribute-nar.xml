<extensionManifest><artifactId>nifi-update-attribute-nar</artifactId><version>2.3.0</version><extensions>
<extension><name>org.apache.nifi.processors.attributes.UpdateAttribute</name>
<properties><property><name>Store State</name></property></properties><relationships><relationship><name>success</name></relationship></relationships><dynamicProperties><dynamicProperty/></dynamicProperties></extension>
</extensions></extensionManifest>
