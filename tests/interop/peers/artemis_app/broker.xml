<?xml version="1.0"?>
<!-- The settings of a new instance (`artemis create`), except where a comment gives a reason. -->
<configuration xmlns="urn:activemq">
  <core xmlns="urn:activemq:core">
    <name>interop</name>
    <persistence-enabled>true</persistence-enabled>
    <max-redelivery-records>1</max-redelivery-records>
    <journal-type>NIO</journal-type>
    <journal-pool-files>10</journal-pool-files>
    <!-- `artemis create` measures the disk to choose this. -->
    <journal-buffer-timeout>500000</journal-buffer-timeout>
    <!-- This is normally 100. At the usual 90, a disk that is almost full would fail the run. -->
    <max-disk-usage>${max.disk.usage}</max-disk-usage>

    <acceptors>
      <acceptor name="stock">tcp://127.0.0.1:${port.stock}?tcpSendBufferSize=1048576;tcpReceiveBufferSize=1048576;protocols=STOMP;useEpoll=true</acceptor>
      <!-- The tests with raw frames need /queue/ and /topic/ to mean what they do on the other servers. -->
      <acceptor name="prefixed">tcp://127.0.0.1:${port.prefixed}?tcpSendBufferSize=1048576;tcpReceiveBufferSize=1048576;protocols=STOMP;useEpoll=true;anycastPrefix=/queue/;multicastPrefix=/topic/</acceptor>
      <!-- An operator can also make the schemes of JMS prefixes, and allow larger frames. -->
      <acceptor name="jms">tcp://127.0.0.1:${port.jms}?protocols=STOMP;stompMaxFrameSize=4194304;stompInitialMaxFrameSize=16384;anycastPrefix=/queue/,queue://,temp-queue://;multicastPrefix=/topic/,topic://,temp-topic://</acceptor>
    </acceptors>

    <security-settings>
      <security-setting match="#">
        <permission type="createAddress" roles="amq"/>
        <permission type="deleteAddress" roles="amq"/>
        <permission type="createDurableQueue" roles="amq"/>
        <permission type="deleteDurableQueue" roles="amq"/>
        <permission type="createNonDurableQueue" roles="amq"/>
        <permission type="deleteNonDurableQueue" roles="amq"/>
        <permission type="send" roles="amq"/>
        <permission type="consume" roles="amq"/>
        <permission type="browse" roles="amq"/>
        <permission type="manage" roles="amq"/>
      </security-setting>
      <!-- Refuses SEND with AMQ339011, and SUBSCRIBE with AMQ339016. -->
      <security-setting match="secret">
        <permission type="createAddress" roles="amq"/>
        <permission type="createDurableQueue" roles="amq"/>
      </security-setting>
      <!-- Refuses with AMQ229032. -->
      <security-setting match="denied-address">
        <permission type="createAddress" roles="nobody"/>
      </security-setting>
      <!-- Refuses with AMQ229213. -->
      <security-setting match="denied-queue">
        <permission type="createAddress" roles="amq"/>
      </security-setting>
      <!-- The same on the stock acceptor, where the prefix is part of the address. -->
      <security-setting match="/queue/secret">
        <permission type="createAddress" roles="amq"/>
        <permission type="createDurableQueue" roles="amq"/>
      </security-setting>
      <security-setting match="/queue/denied-address">
        <permission type="createAddress" roles="nobody"/>
      </security-setting>
      <security-setting match="/queue/denied-queue">
        <permission type="createAddress" roles="amq"/>
      </security-setting>
    </security-settings>

    <address-settings>
      <address-setting match="#">
        <dead-letter-address>DLQ</dead-letter-address>
        <expiry-address>ExpiryQueue</expiry-address>
        <address-full-policy>PAGE</address-full-policy>
        <auto-delete-queues>false</auto-delete-queues>
        <auto-delete-addresses>false</auto-delete-addresses>
        <max-read-page-bytes>20M</max-read-page-bytes>
      </address-setting>
      <!-- An operator can limit a queue instead of letting it page. -->
      <address-setting match="limited">
        <address-full-policy>FAIL</address-full-policy>
        <max-size-messages>1</max-size-messages>
      </address-setting>
    </address-settings>

    <addresses>
      <address name="DLQ"><anycast><queue name="DLQ"/></anycast></address>
      <address name="ExpiryQueue"><anycast><queue name="ExpiryQueue"/></anycast></address>
    </addresses>
  </core>
</configuration>
