# Each kind of fault hits a change. No acknowledged reading, link or report is lost, and each thaw
# reaches the receiver, which the rule does not name.
equip site=acme
link site=acme name=guest1 device=probe since=ever until=30d by=acme
fault kind=power change=import after_files=1 thaw=before form=mqtt
fault kind=disk site_is=running change=device after_files=1 lasts=hour thaw=before form=http
fault kind=disk site_is=started change=payment after_files=1 lasts=seconds thaw=during form=mqtt
fault kind=clock site_is=started error=+400d corrected=off change=token after_files=1 lasts=hour thaw=during form=mqtt
fault kind=clock site_is=running error=-1d corrected=running change=backup after_files=0 lasts=seconds thaw=during form=http
report site=acme stream=probe/steady/mqtt hours=1 length=0 witness=acme by=acme
add_device site=acme device=truck kind=public
crowd_disk site=acme device=probe
start_days_later site=acme device=probe until=confirmed signal=TERM
